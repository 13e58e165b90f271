{{- if .Values.networkPolicy.enabled -}}
{{- $selector := include "conclave.selector" . -}}
{{- if .Values.plainManifest -}}
# A cluster of three members on Kubernetes, for any namespace. Put your own registry into each `image`.
# Read docs/kubernetes.md before you apply this file over a cluster without TLS. The file is generated:
# helm template conclave packaging/helm/conclave --values packaging/helm/manifest-values.yaml > packaging/kubernetes.yaml
{{ end -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "conclave.metadata" (list . "") | nindent 2 }}
spec:
  podSelector: { matchLabels: {{ $selector }} }
  policyTypes: [Ingress]
  ingress:
    - from: [{ podSelector: { matchLabels: {{ $selector }} } }]
      ports: [{ port: 7271 }, { port: 7281 }]
    - from: [{ podSelector: { matchLabels: { conclave/job-of: {{ include "conclave.name" . }} } } }]
      ports: [{ port: 7281 }]
    - ports:
        {{- range include "conclave.clientPorts" . | splitList " " }}
        - { port: {{ include "conclave.port" . }} }
        {{- end }}
      {{- with .Values.networkPolicy.clients }}
      from: {{ toJson . }}
      {{- end }}
    - ports: [{ port: 7281 }{{ if include "conclave.etcdMetrics" . }}, { port: 2381 }{{ end }}]
      {{- with .Values.networkPolicy.admin }}
      from: {{ toJson . }}
      {{- end }}
{{- end }}
