{{/* The parts that the pods of members and of Jobs share. */}}

{{- define "conclave.pod" -}}
enableServiceLinks: false
{{- range $key, $value := pick .Values "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ dict $key $value | toYaml }}
{{- end }}
{{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- end -}}

{{- define "conclave.container" -}}
name: conclave
image: {{ printf "%s:%s" .Values.image.repository (default .Chart.AppVersion .Values.image.tag) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
terminationMessagePolicy: FallbackToLogsOnError
{{- end -}}

{{- define "conclave.millicores" -}}
{{- toString . | trimSuffix "m" | mulf (ternary 1 1000 (toString . | hasSuffix "m")) -}}
{{- end -}}

{{- define "conclave.cpuLimit" -}}
{{- with .Values.cpuLimit -}}
{{- if lt (include "conclave.millicores" . | float64) (include "conclave.millicores" $.Values.cpu | float64) -}}
{{- fail (printf "cpuLimit is %v: the minimum is the value of cpu, %v" . $.Values.cpu) -}}
{{- end -}}
cpu: {{ quote . }}, {{ end -}}
{{- end -}}

{{- define "conclave.resources" -}}
resources: { requests: { cpu: {{ quote .Values.cpu }}, memory: {{ .Values.memory }} }, limits: { {{ include "conclave.cpuLimit" . }}memory: {{ .Values.memory }} } }
{{- end -}}

{{/* For a Job that holds no data. */}}
{{- define "conclave.jobResources" -}}
resources: { requests: { cpu: 10m, memory: 128Mi }, limits: { {{ include "conclave.cpuLimit" . }}memory: 128Mi } }
{{- end -}}

{{/* A quantity in Mi. It takes G for Gi, which is exact enough for a warning. */}}
{{- define "conclave.mebibytes" -}}
{{- mul (regexFind "[0-9]+" .) (get (dict "M" 1 "G" 1024 "T" 1048576) (regexFind "[MGT]" .)) -}}
{{- end -}}

{{/* A user's text in `args` or `env`, where Kubernetes expands $(NAME). */}}
{{- define "conclave.literal" -}}
{{- replace "$" "$$" . | quote -}}
{{- end -}}

{{/* Takes the context and the name of the Job. The sidecar of a service mesh would keep the Job from ending. */}}
{{- define "conclave.jobPodMetadata" -}}
{{- $root := first . -}}
labels:
  {{- $own := dict "conclave/job-of" (include "conclave.name" $root) "app.kubernetes.io/component" (last .) "sidecar.istio.io/inject" "false" }}
  {{- merge $own (include "conclave.labels" $root | fromYaml) (omit (default dict $root.Values.podLabels) "app") | toYaml | nindent 2 }}
annotations: { linkerd.io/inject: disabled }
{{- end -}}

{{- define "conclave.accountEnv" -}}
{{- if eq (include "conclave.peersMode" .) "off" }}
- { name: CONCLAVE_CREDENTIALS, value: /etc/conclave-peers/credentials }
{{- end -}}
{{- end -}}

{{/* Keeps empty pods from starting a second cluster. Empty where a backup in S3 or the key `join` does that. */}}
{{- define "conclave.joinEnv" -}}
{{- if not (or .Values.backup.url .Values.restore.from (get (default dict .Values.config) "join")) -}}
- { name: CONCLAVE_JOIN, valueFrom: { configMapKeyRef: { name: {{ include "conclave.name" . }}-state, key: join, optional: true } } }
{{- end -}}
{{- end -}}

{{/* The variables of a container that reads the configuration file, except for the member's name. */}}
{{- define "conclave.env" -}}
- { name: CONCLAVE_CONFIG, value: /etc/conclave/conclave.toml }
{{- include "conclave.accountEnv" . }}
{{- with .Values.backup.roleArn }}
- { name: AWS_ROLE_ARN, value: {{ include "conclave.literal" . }} }
- { name: AWS_WEB_IDENTITY_TOKEN_FILE, value: /etc/conclave-s3/token }
{{- end }}
{{- with .Values.env }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{/* The Secrets that the configuration file names, by their folders. */}}
{{- define "conclave.secrets" -}}
{{- $secrets := dict -}}
{{- range $folder, $secret := dict "peers" (include "conclave.peersSecret" .) "clients" .Values.tls.clients
  "s3" .Values.backup.credentialsSecret "s3-ca" .Values.backup.authoritiesSecret -}}
{{- if $secret }}{{ $_ := set $secrets $folder (dict "folder" $folder "secret" $secret) }}{{ end -}}
{{- end -}}
{{- range $number, $secret := .Values.secrets -}}
{{- $_ := set $secrets (printf "secret-%d" $number) (dict "folder" (print "secrets/" $secret) "secret" $secret) -}}
{{- end -}}
{{- toJson $secrets -}}
{{- end -}}

{{- define "conclave.mounts" -}}
- { name: data, mountPath: /data }
- { name: temporary, mountPath: /tmp }
- { name: configuration, mountPath: /etc/conclave, readOnly: true }
{{- range $volume, $one := include "conclave.secrets" . | fromJson }}
- { name: {{ $volume }}, mountPath: /etc/conclave-{{ $one.folder }}, readOnly: true }
{{- end }}
{{- if .Values.backup.roleArn }}
- { name: s3, mountPath: /etc/conclave-s3, readOnly: true }
{{- end }}
{{- end -}}

{{/* All volumes of these mounts but `data`. */}}
{{- define "conclave.volumes" -}}
- { name: temporary, emptyDir: {} }
- { name: configuration, configMap: { name: {{ include "conclave.name" . }}-config } }
{{- range $volume, $one := include "conclave.secrets" . | fromJson }}
- { name: {{ $volume }}, secret: { secretName: {{ quote $one.secret }} } }
{{- end }}
{{- if .Values.backup.roleArn }}
- { name: s3, projected: { sources: [{ serviceAccountToken: { path: token, audience: {{ quote .Values.backup.audience }} } }] } }
{{- end }}
{{- end -}}
