{{- $clientPorts := include "conclave.clientPorts" . | splitList " " -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "conclave.metadata" (list . "") | nindent 2 }}
spec:
  clusterIP: None
  # Members must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {{ include "conclave.selector" . }}
  ports:
    {{- range concat $clientPorts (list "peer" "admin") }}
    - { name: {{ . }}, port: {{ include "conclave.port" . }} }
    {{- end }}
---
# For clients: only the pods that are ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "conclave.metadata" (list . "-clients") | nindent 2 }}
spec:
  selector: {{ include "conclave.selector" . }}
  {{- if has "nacos" .Values.protocols }}
  # All connections of a Nacos client must reach one member.
  sessionAffinity: ClientIP
  {{- end }}
  ports:
    {{- range append $clientPorts "admin" }}
    - { name: {{ . }}, port: {{ include "conclave.port" . }} }
    {{- end }}
