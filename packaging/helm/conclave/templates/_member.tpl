{{/* The pod of a member. */}}

{{- define "conclave.memberPod" -}}
{{- $name := include "conclave.name" . -}}
{{- $selector := include "conclave.selector" . -}}
metadata:
  labels:
    {{- merge (dict "app" $name) (include "conclave.labels" . | fromYaml) (default dict .Values.podLabels) | toYaml | nindent 4 }}
  annotations:
    {{- /* Without the list of members, so that scaling restarts no pod. */}}
    {{- $checksum := print (include "conclave.settings" .) (toJson .Values.advertise) (toJson .Values.zones.names) | sha256sum }}
    {{- /* The autoscaler would keep the node because of /tmp. It still obeys the disruption budget. */}}
    {{- $evictable := dict "cluster-autoscaler.kubernetes.io/safe-to-evict" "true" }}
    {{- merge (dict "checksum/configuration" $checksum) (default dict .Values.podAnnotations) $evictable | toYaml | nindent 4 }}
spec:
  serviceAccountName: {{ $name }}
  automountServiceAccountToken: false
  # A deleted member stops within seconds, unless the quorum needs it.
  terminationGracePeriodSeconds: {{ int (default 86400 .Values.terminationGracePeriodSeconds) }}
  {{- include "conclave.pod" . | nindent 2 }}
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
    - {{ include "conclave.container" . | indent 6 | trim }}
      args: [serve, --config, /etc/conclave/conclave.toml]
      env:
        - { name: CONCLAVE_MEMBER, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
        - { name: CONCLAVE_ZONE, valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } } }
        - { name: CONCLAVE_KEEP_QUORUM, value: "true" }
        {{- with include "conclave.joinEnv" . }}
        {{ . }}
        {{- end }}
        {{- include "conclave.env" . | nindent 8 }}
      ports:
        {{- range print (include "conclave.clientPorts" .) " peer admin " (include "conclave.etcdMetrics" .) | trim | splitList " " }}
        - { name: {{ . }}, containerPort: {{ include "conclave.port" . }} }
        {{- end }}
      # The request and the limit equal limits.memory_bytes.
      {{- include "conclave.resources" . | nindent 6 }}
      # Not /health: a member that waits for its quorum or for a snapshot must not be restarted.
      startupProbe: { httpGet: { path: /health/alive, port: 7281 }, periodSeconds: 2, failureThreshold: 150, terminationGracePeriodSeconds: 30 }
      livenessProbe: { httpGet: { path: /health/alive, port: 7281 }, timeoutSeconds: 5, terminationGracePeriodSeconds: 30 }
      readinessProbe: { httpGet: { path: /health, port: 7281 }, periodSeconds: 5, timeoutSeconds: 2 }
      volumeMounts:
        {{- include "conclave.mounts" . | nindent 8 }}
  volumes:
    {{- include "conclave.volumes" . | nindent 4 }}
{{- end -}}

{{/* An upgrade that changes this checksum restarts the pods. */}}
{{- define "conclave.podChecksum" -}}
{{- if .Values.stopped }}stopped{{ else }}{{ include "conclave.memberPod" . | fromYaml | toJson | sha256sum }}{{ end -}}
{{- end -}}
