{{- $name := include "conclave.name" . -}}
{{- $selector := include "conclave.selector" . -}}
{{- if hasKey (default dict .Values.podLabels) "app" }}{{ fail "podLabels.app is set by the chart: remove it" }}{{ end -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "conclave.metadata" (list . "") | nindent 2 }}
  {{- with .Values.serviceAccountAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "conclave.metadata" (list . "") | nindent 2 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ if .Values.stopped }}0{{ else }}{{ int .Values.replicas }}{{ end }}
  minReadySeconds: {{ int .Values.minReadySeconds }}
  # One member alone is never ready.
  podManagementPolicy: Parallel
  selector: { matchLabels: {{ $selector }} }
  template:
    {{- include "conclave.memberPod" . | nindent 4 }}
  # Kubernetes keeps the claims after a scale-down and after a deletion. It refuses any change of this part.
  volumeClaimTemplates:
    - metadata: { name: data }
      # The API server adds both fields, which Argo CD would show as a difference.
      apiVersion: v1
      kind: PersistentVolumeClaim
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: {{ .Values.storage }} } }
        {{- with .Values.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "conclave.metadata" (list . "") | nindent 2 }}
spec: { maxUnavailable: 1, selector: { matchLabels: {{ $selector }} } }
