{{- $job := print "conclave-" .Release.Name -}}
{{- if .Values.podMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "conclave.metadata" (list . "") | nindent 2 }}
    {{- with .Values.podMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector: { matchLabels: {{ include "conclave.selector" . }} }
  podMetricsEndpoints:
    {{- range prepend .Values.protocols "" }}
    {{- /* ZooKeeper's metrics are among those of the member. */}}
    {{- if ne . "zookeeper" }}
    {{- $isOnAdmin := and . (ne . "etcd") }}
    - port: {{ ternary "etcd-metrics" "admin" (eq . "etcd") }}
      path: /metrics{{ if $isOnAdmin }}/{{ . }}{{ end }}
      interval: {{ $.Values.podMonitor.interval }}
      relabelings:
        - { action: replace, targetLabel: job, replacement: {{ quote $job }} }
        {{- if $isOnAdmin }}
        - { action: replace, targetLabel: protocol, replacement: {{ . }} }
        {{- end }}
    {{- end }}
    {{- end }}
{{- end }}
{{- if .Values.prometheusRule.enabled }}
{{- if not .Values.podMonitor.enabled }}{{ fail "prometheusRule needs the labels of the PodMonitor: set podMonitor.enabled to true" }}{{ end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "conclave.metadata" (list . "") | nindent 2 }}
    {{- with .Values.prometheusRule.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- /* Each release alerts for its own pods only. Another namespace may have a release of the same name. */}}
  {{- $rules := .Files.Get "files/prometheus-rules.yaml" | fromYaml }}
  {{- $own := printf "up{namespace=%q, job=%q}" .Release.Namespace $job }}
  {{- range $rules.groups }}{{ range .rules }}
  {{- $_ := set . "expr" (printf "(%s) and on (namespace, job) %s" (replace " (job" " (namespace, job" .expr) $own) }}
  {{- end }}{{ end }}
  {{- /* A pod that is pending or gone is no target, so it has no `up`. */}}
  {{- if not .Values.stopped }}
  {{- $missing := dict "alert" "ConclavePodsMissing" "for" "5m" "labels" (dict "severity" "critical" "namespace" .Release.Namespace "job" $job)
    "expr" (printf "(count(count by (pod) (%s)) or vector(0)) < %d" $own (int .Values.replicas))
    "annotations" (dict "summary" (print "Prometheus finds only {{ $value }} pods of " $job) "action" "Check the events of the pods and their claims.") }}
  {{- $_ := set $rules "groups" (append $rules.groups (dict "name" "conclave-pods" "rules" (list $missing))) }}
  {{- end }}
  {{- toYaml $rules | nindent 2 }}
{{- end }}
