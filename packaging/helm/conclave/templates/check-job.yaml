{{- /*
Tries the new configuration and Secrets with the new image, before Helm changes an object. A rollback has no check.
Argo CD also runs the Job before the first installation, so all that it mounts from the release is optional.
*/ -}}
{{- define "conclave.checkJobMetadata" -}}
{{ include "conclave.metadata" (list (first .) "-check") }}
annotations:
  helm.sh/hook: pre-upgrade
  helm.sh/hook-weight: {{ last . | quote }}
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end -}}

{{- if not .Values.plainManifest -}}
{{- $name := include "conclave.name" . -}}
{{- $secrets := include "conclave.secrets" . | fromJson -}}
{{- if .Values.forceUpgrade }}{{ $secrets = dict }}{{ end -}}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "conclave.checkJobMetadata" (list . 0) | nindent 2 }}
{{ include "conclave.configurationData" . }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "conclave.checkJobMetadata" (list . 1) | nindent 2 }}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 280
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      {{- include "conclave.jobPodMetadata" (list . "check") | nindent 6 }}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      {{- include "conclave.pod" . | nindent 6 }}
      containers:
        - {{ include "conclave.container" . | indent 10 | trim }}
          {{- if .Values.forceUpgrade }}
          args: [config, check, --config=/etc/conclave/conclave.toml]
          {{- else }}
          args:
            - kubernetes
            - check
            - --config=/etc/conclave/conclave.toml
            - --running=/etc/conclave-running/conclave.toml
            {{- range $volume, $one := $secrets }}
            {{- if and (eq $volume "peers") (eq (include "conclave.peersMode" $) "certManager") }}
            - --cert-manager
            {{- else }}
            - --secret=/etc/conclave-{{ $one.folder }}
            {{- end }}
            {{- end }}
          {{- end }}
          env:
            - { name: CONCLAVE_MEMBER, value: {{ $name }}-0 }
          {{- include "conclave.jobResources" . | nindent 10 }}
          volumeMounts:
            - { name: configuration, mountPath: /etc/conclave, readOnly: true }
            - { name: running, mountPath: /etc/conclave-running, readOnly: true }
            {{- range $volume, $one := $secrets }}
            - { name: {{ $volume }}, mountPath: /etc/conclave-{{ $one.folder }}, readOnly: true }
            {{- end }}
      volumes:
        - { name: configuration, configMap: { name: {{ $name }}-check } }
        - { name: running, configMap: { name: {{ $name }}-config, optional: true } }
        {{- range $volume, $one := $secrets }}
        - { name: {{ $volume }}, secret: { secretName: {{ quote $one.secret }}, optional: true } }
        {{- end }}
{{- end }}
