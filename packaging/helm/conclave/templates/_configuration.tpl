{{/* The members' configuration file. */}}

{{/* A value in TOML. JSON's escapes are TOML's too. JSON leaves DEL and NEL bare, which TOML or YAML would not keep. */}}
{{- define "conclave.toml" -}}
{{- toJson . | replace "\u007f" "\\u007f" | replace "\u0085" "\\u0085" -}}
{{- end -}}

{{/* The value of backup.s3_credentials. */}}
{{- define "conclave.credentials" -}}
{{- $backup := .Values.backup -}}
{{- $sources := compact (list (and $backup.credentialsSecret "file:/etc/conclave-s3") (and $backup.roleArn "web-identity") $backup.credentials) -}}
{{- if ne (len $sources) 1 -}}
{{- fail (printf "S3 has %d sources of credentials: set exactly one of backup.credentialsSecret, backup.roleArn and backup.credentials" (len $sources)) -}}
{{- end -}}
{{- first $sources -}}
{{- end -}}

{{/* All keys but the list of members. A change of this text restarts the pods. */}}
{{- define "conclave.settings" -}}
{{- $values := .Values -}}
{{- $name := include "conclave.name" . -}}
{{- if and (hasSuffix "Mi" $values.memory) (lt (atoi (trimSuffix "Mi" $values.memory)) 256) -}}
{{- fail (printf "memory is %s: the minimum is 256Mi" $values.memory) -}}
{{- end -}}

{{- $any := ternary "[::]:" "0.0.0.0:" (default false $values.ipv6) -}}
{{- $listen := dict -}}
{{- range concat $values.protocols (list "peer" "admin") }}{{ $_ := set $listen . (print $any (include "conclave.port" .)) }}{{ end -}}
{{- $own := dict "ensemble" (default $name $values.ensemble) "data" "/data/conclave" "listen" $listen
  "limits" (dict "memory_bytes" (print $values.memory "B")) "bootstrap" (dict "require_all" true) "membership" (dict "auto_join" true) -}}
{{- if $values.restore.from }}{{ $_ := set $own "join" true }}{{ end -}}
{{- if include "conclave.etcdMetrics" . }}{{ $_ := set $own "etcd" (dict "metrics_listen" (print $any "2381")) }}{{ end -}}

{{- $hosts := list (print $name "-clients") -}}
{{- if not $values.plainManifest -}}
{{- range list "" ".svc" ".svc.cluster.local" }}{{ $hosts = append $hosts (print $name "-clients." $.Release.Namespace .) }}{{ end -}}
{{- end -}}
{{- $admin := dict "hosts" (join "," $hosts) -}}
{{- $defaults := dict "admin" $admin -}}
{{- if eq (include "conclave.peersMode" .) "off" -}}
{{- /* A member with a certificate refuses the passwords that the others send in plain text. */ -}}
{{- if $values.tls.clients }}{{ fail "tls.clients needs TLS between members: set tls.peers to generated" }}{{ end -}}
{{- $_ := set $own "admin" (dict "operators_file" "/etc/conclave-peers/operators") -}}
{{- $_ := set $defaults "peers" (dict "tls_optional" true) -}}
{{- else -}}
{{- $peers := dict "tls_certificate" "/etc/conclave-peers/tls.crt" "tls_key" "/etc/conclave-peers/tls.key" "tls_authorities" "/etc/conclave-peers/ca.crt" -}}
{{- if $values.tls.peersOptional }}{{ $_ := set $peers "tls_optional" true }}{{ $_ := set $admin "anonymous_role" "local" }}{{ end -}}
{{- $_ := set $own "peers" $peers -}}
{{- end -}}

{{- if $values.tls.clients -}}
{{- $tls := dict "certificate" "/etc/conclave-clients/tls.crt" "key" "/etc/conclave-clients/tls.key" -}}
{{- if $values.tls.clientCertificates }}{{ $_ := set $tls "client_authorities" "/etc/conclave-clients/ca.crt" }}{{ end -}}
{{- $_ := set $own "tls" $tls -}}
{{- else if $values.tls.clientCertificates -}}
{{- fail "tls.clientCertificates needs TLS: set tls.clients to the name of a Secret" -}}
{{- end -}}

{{- with $values.backup -}}
{{- if or .url $values.restore.from -}}
{{- $backup := dict -}}
{{- range $key, $value := dict "url" .url "s3_endpoint" .endpoint "s3_region" .region "s3_kms_key" .kmsKey "recipients" (join "," .recipients)
  "s3_authorities" (and .authoritiesSecret "/etc/conclave-s3-ca/ca.crt") "s3_credentials" (include "conclave.credentials" $) -}}
{{- if $value }}{{ $_ := set $backup $key $value }}{{ end -}}
{{- end -}}
{{- $_ := set $own "backup" $backup -}}
{{- else if or .endpoint .recipients .credentialsSecret .roleArn .credentials -}}
{{- fail "missing backup.url: the other values of backup have no effect without it" -}}
{{- end -}}
{{- end -}}

{{- /* Members refuse a login for only one of these two. Values with that choice stay valid, and `conclave status` names the open port. */ -}}
{{- $mayDiffer := pick (default dict $values.config) "nacos" "eureka" "tls" -}}
{{- if and (has "nacos" $values.protocols) (has "eureka" $values.protocols) $mayDiffer -}}
{{- $_ := set $defaults "registry" (dict "login_optional" true) -}}
{{- end -}}

{{- /* Another data folder, for one, would start an empty cluster beside the data. */ -}}
{{- $further := deepCopy (default dict $values.config) -}}
{{- range $section, $keys := $further -}}
{{- $taken := get $own $section -}}
{{- if and (kindIs "map" $keys) (kindIs "map" $taken) -}}
{{- range keys $keys }}{{ if hasKey $taken . }}{{ fail (printf "config.%s.%s is set by the chart: remove it, and see values.yaml" $section .) }}{{ end }}{{ end -}}
{{- else if or $taken (has $section (list "member" "members")) -}}
{{- fail (printf "config.%s is set by the chart: remove it, and see values.yaml" $section) -}}
{{- end -}}
{{- end -}}
{{- $all := mergeOverwrite $defaults $further $own -}}

{{- range $key, $value := $all }}{{ if not (kindIs "map" $value) -}}
{{ $key }} = {{ include "conclave.toml" $value }}
{{ end }}{{ end -}}
{{- range $section, $keys := $all }}{{ if kindIs "map" $keys }}
[{{ $section }}]
{{ range $key, $value := $keys -}}
{{ $key }} = {{ include "conclave.toml" $value }}
{{ end }}{{ end }}{{ end -}}
{{- end -}}

{{- define "conclave.members" -}}
{{- $values := .Values -}}
{{- range $key, $list := dict "advertise" $values.advertise "zones.names" $values.zones.names -}}
{{- if and $list (lt (len $list) (int $values.replicas)) -}}
{{- fail (printf "%s has %d entries, and replicas is %d: add one for each pod" $key (len $list) (int $values.replicas)) -}}
{{- end -}}
{{- end -}}
{{- range $number := until (int $values.replicas) -}}
{{- $pod := printf "%s-%d" (include "conclave.name" $) $number -}}
{{- $outside := dict }}{{ with $values.advertise }}{{ $outside = index . $number }}{{ end }}
[[members]]
id = {{ add1 $number }}
name = "{{ $pod }}"
{{- with $values.zones.names }}
zone = {{ include "conclave.toml" (index . $number) }}
{{- end }}
{{- range concat (list "peer") $values.protocols (list "admin") }}
{{ . }} = {{ get $outside . | default (printf "%s.%s:%s" $pod (include "conclave.domain" $) (include "conclave.port" .)) | include "conclave.toml" }}
{{- end }}
{{ end -}}
{{- end -}}

{{/* The content of the ConfigMap. */}}
{{- define "conclave.configurationData" -}}
data:
  pod-checksum: {{ include "conclave.podChecksum" . | quote }}
  conclave.toml: |
    {{- range print (include "conclave.settings" .) (include "conclave.members" .) | trim | splitList "\n" }}
{{ with . }}    {{ . }}{{ end }}
    {{- end }}
{{- end -}}
