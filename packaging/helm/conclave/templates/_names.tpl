{{/* Names, labels and ports. */}}

{{/* The StatefulSet and its headless Service. 40 letters leave room for each suffix. A hash keeps shortened names apart. */}}
{{- define "conclave.name" -}}
{{- $name := ternary .Release.Name (print "conclave-" .Release.Name) (hasPrefix "conclave" .Release.Name) -}}
{{- if or (gt (len $name) 40) (contains "." $name) -}}
{{- $name = printf "%s-%s" ($name | replace "." "-" | trunc 31 | trimAll "-") (sha256sum .Release.Name | trunc 8) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{/* The part of a member's host name behind the name of its pod. */}}
{{- define "conclave.domain" -}}
{{- include "conclave.name" . }}{{ if not .Values.plainManifest }}.{{ .Release.Namespace }}.svc{{ end -}}
{{- end -}}

{{/* Takes the context and a suffix. */}}
{{- define "conclave.metadata" -}}
{{- $root := first . -}}
name: {{ include "conclave.name" $root }}{{ last . }}
{{- if not $root.Values.plainManifest }}
namespace: {{ $root.Release.Namespace | quote }}
{{- end }}
labels:
  {{- include "conclave.labels" $root | nindent 2 }}
{{- end -}}

{{- define "conclave.labels" -}}
app.kubernetes.io/name: conclave
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* Kubernetes refuses a change of a StatefulSet's selector. The pods of Jobs must not match it. */}}
{{- define "conclave.selector" -}}
{ app: {{ include "conclave.name" . }} }
{{- end -}}

{{- define "conclave.port" -}}
{{- get (dict "etcd" 2379 "zookeeper" 2181 "kafka" 9093 "rocketmq" 9876 "nacos" 8848 "nacos-grpc" 9848 "eureka" 8761 "sentinel" 26379
  "redis" 6379 "peer" 7271 "admin" 7281 "etcd-metrics" 2381) . -}}
{{- end -}}

{{/* The names of the client ports, separated by blanks. */}}
{{- define "conclave.clientPorts" -}}
{{- .Values.protocols | join " " | replace "nacos" "nacos nacos-grpc" -}}
{{- end -}}

{{/* Not empty if etcd's metrics have a port of their own. Prometheus then needs no client certificate. */}}
{{- define "conclave.etcdMetrics" -}}
{{- if and .Values.podMonitor.enabled (has "etcd" .Values.protocols) }}etcd-metrics{{ end -}}
{{- end -}}

{{/* YAML reads a bare `off` as false. */}}
{{- define "conclave.peersMode" -}}
{{- default "off" .Values.tls.peers -}}
{{- end -}}

{{/* The Secret with the members' certificate. Without TLS, they use its password for the admin address. */}}
{{- define "conclave.peersSecret" -}}
{{- $mode := include "conclave.peersMode" . -}}
{{- if and .Values.tls.peersSecret (ne $mode "secret") }}{{ fail "tls.peersSecret has no effect: set tls.peers to secret" }}{{ end -}}
{{- if has $mode (list "generated" "off") }}{{ include "conclave.name" . }}-peers
{{- else if eq $mode "certManager" }}{{ include "conclave.name" . }}-issued
{{- else if eq $mode "secret" }}{{ required "missing tls.peersSecret: name the Secret with the members' certificate" .Values.tls.peersSecret }}
{{- end -}}
{{- end -}}
