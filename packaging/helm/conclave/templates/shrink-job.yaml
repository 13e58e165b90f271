{{- /*
A rollback runs the hooks as they were rendered for its target. So the Job is always there, and decides when it runs.
The ConfigMap is then still that of the running pods. Argo CD also runs the Job before the first installation, which has no ConfigMap.
*/ -}}
{{- if not .Values.plainManifest -}}
{{- $name := include "conclave.name" . -}}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "conclave.metadata" (list . "-shrink") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-weight: "2"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 1
  # A Job that Helm has given up must not remove members later.
  activeDeadlineSeconds: 280
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      {{- include "conclave.jobPodMetadata" (list . "shrink") | nindent 6 }}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      {{- include "conclave.pod" . | nindent 6 }}
      containers:
        - {{ include "conclave.container" . | indent 10 | trim }}
          args: [kubernetes, shrink, "{{ int .Values.replicas }}", --config, /etc/conclave/conclave.toml]
          env:
            - { name: CONCLAVE_MEMBER, value: {{ $name }}-0 }
            {{- with include "conclave.accountEnv" . | trim }}
            {{ . }}
            {{- end }}
          {{- include "conclave.jobResources" . | nindent 10 }}
          volumeMounts:
            - { name: configuration, mountPath: /etc/conclave, readOnly: true }
            - { name: peers, mountPath: /etc/conclave-peers, readOnly: true }
      volumes:
        - { name: configuration, configMap: { name: {{ $name }}-config, optional: true } }
        - { name: peers, secret: { secretName: {{ include "conclave.peersSecret" . | quote }}, optional: true } }
{{- end }}
