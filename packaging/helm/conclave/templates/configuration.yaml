apiVersion: v1
kind: ConfigMap
metadata:
  {{- /* Not the bare name: pods of a manifest without TLS keep their own file, which fits their mounts, until they are replaced. */}}
  {{- include "conclave.metadata" (list . "-config") | nindent 2 }}
{{ include "conclave.configurationData" . }}
