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
    metadata:
      labels:
        {{- merge (dict "app" $name) (include "conclave.labels" . | fromYaml) (default dict .Values.podLabels) | toYaml | nindent 8 }}
      annotations:
        {{- /* Without the list of members, so that scaling restarts no pod. */}}
        {{- $checksum := print (include "conclave.settings" .) (toJson .Values.advertise) (toJson .Values.zones.names) | sha256sum }}
        {{- merge (dict "checksum/configuration" $checksum) (default dict .Values.podAnnotations) | toYaml | nindent 8 }}
    spec:
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: false
      {{- include "conclave.pod" . | nindent 6 }}
      {{- if .Values.onePerNode }}
      # Two members on one node fail together, and take the quorum with them.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - { topologyKey: kubernetes.io/hostname, labelSelector: { matchLabels: {{ $selector }} } }
      {{- end }}
      {{- with get (dict "preferred" "ScheduleAnyway" "required" "DoNotSchedule") (toString .Values.zones.spread) }}
      topologySpreadConstraints:
        - { topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: {{ . }}, labelSelector: { matchLabels: {{ $selector }} } }
      {{- end }}
      containers:
        - {{ include "conclave.container" . | indent 10 | trim }}
          args: [serve, --config, /etc/conclave/conclave.toml]
          env:
            - { name: CONCLAVE_MEMBER, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: CONCLAVE_ZONE, valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } } }
            {{- with include "conclave.joinEnv" . }}
            {{ . }}
            {{- end }}
            {{- include "conclave.env" . | nindent 12 }}
          ports:
            {{- range print (include "conclave.clientPorts" .) " peer admin " (include "conclave.etcdMetrics" .) | trim | splitList " " }}
            - { name: {{ . }}, containerPort: {{ include "conclave.port" . }} }
            {{- end }}
          # The request and the limit equal limits.memory_bytes. A CPU limit would delay heartbeats.
          {{- include "conclave.resources" . | nindent 10 }}
          # Not /health: a member that waits for its quorum or for a snapshot must not be restarted.
          startupProbe: { httpGet: { path: /health/alive, port: 7281 }, periodSeconds: 2, failureThreshold: 150 }
          livenessProbe: { httpGet: { path: /health/alive, port: 7281 }, timeoutSeconds: 5 }
          readinessProbe: { httpGet: { path: /health, port: 7281 }, periodSeconds: 5, timeoutSeconds: 2 }
          volumeMounts:
            {{- include "conclave.mounts" . | nindent 12 }}
      volumes:
        {{- include "conclave.volumes" . | nindent 8 }}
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
