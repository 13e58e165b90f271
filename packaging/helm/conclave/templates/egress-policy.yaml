{{- if .Values.networkPolicy.egress -}}
{{- if not .Values.networkPolicy.enabled }}{{ fail "networkPolicy.egress has no effect: set networkPolicy.enabled to true" }}{{ end -}}
{{- $members := include "conclave.selector" . -}}
{{- range $suffix, $selector := dict "-egress" $members "-job-egress" (printf "{ conclave/job-of: %s }" (include "conclave.name" .)) }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "conclave.metadata" (list $ $suffix) | nindent 2 }}
  {{- if ne $selector $members }}
  # Some Jobs run before Helm creates the other objects.
  annotations:
    helm.sh/hook: pre-install,pre-upgrade,pre-rollback
    helm.sh/hook-weight: "-2"
  {{- end }}
spec:
  podSelector: { matchLabels: {{ $selector }} }
  policyTypes: [Egress]
  egress:
    - to: [{ podSelector: { matchLabels: {{ $members }} } }]
      ports: [{ port: 7271 }, { port: 7281 }]
    - ports: [{ port: 53, protocol: UDP }, { port: 53, protocol: TCP }]
    {{- if ne $selector $members }}
    # The API server.
    - ports: [{ port: 443 }, { port: 6443 }]
    {{- end }}
    {{- range $.Values.networkPolicy.egress }}
    - {{ toJson . }}
    {{- end }}
{{- end }}
{{- end }}
