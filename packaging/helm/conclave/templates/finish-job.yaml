{{- $name := include "conclave.name" . -}}
{{- $joinEnv := include "conclave.joinEnv" . -}}
{{- if $joinEnv }}
---
# The Job {{ $name }}-finish adds the key `join` once the cluster exists. Empty pods then start no new cluster.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "conclave.metadata" (list . "-state") | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "conclave.metadata" (list . "-finish") | nindent 2 }}
rules: [{ apiGroups: [""], resources: [configmaps], verbs: [patch], resourceNames: [{{ $name }}-state] }]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "conclave.metadata" (list . "-finish") | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-finish }
subjects: [{ kind: ServiceAccount, name: {{ $name }} }]
{{- end }}
{{- if not .Values.stopped }}
---
# Removes the members of pods that are gone, and records that the cluster exists.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "conclave.metadata" (list . "-finish") | nindent 2 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  {{- if .Values.plainManifest }}
  backoffLimit: 20
  {{- else }}
  backoffLimit: 1
  # A Job that Helm has given up must not remove members later.
  activeDeadlineSeconds: 280
  {{- end }}
  ttlSecondsAfterFinished: {{ ternary 0 3600 (default false .Values.plainManifest) }}
  template:
    metadata:
      {{- include "conclave.jobPodMetadata" (list . "finish") | nindent 6 }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: {{ not (empty $joinEnv) }}
      {{- include "conclave.pod" . | nindent 6 }}
      containers:
        - {{ include "conclave.container" . | indent 10 | trim }}
          args: [kubernetes, finish, "{{ int .Values.replicas }}", --service, {{ $name }}, --config, /etc/conclave/conclave.toml
            {{- if $joinEnv }}, --record, {{ $name }}-state{{ end }}]
          env:
            - { name: CONCLAVE_MEMBER, value: {{ $name }}-0 }
            {{- range compact (list $joinEnv (include "conclave.accountEnv" . | trim)) }}
            {{ . }}
            {{- end }}
          {{- include "conclave.jobResources" . | nindent 10 }}
          volumeMounts:
            - { name: configuration, mountPath: /etc/conclave, readOnly: true }
            - { name: peers, mountPath: /etc/conclave-peers, readOnly: true }
      volumes:
        - { name: configuration, configMap: { name: {{ $name }}-config } }
        - { name: peers, secret: { secretName: {{ include "conclave.peersSecret" . | quote }} } }
{{- end }}
