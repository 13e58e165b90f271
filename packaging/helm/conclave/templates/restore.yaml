{{- /*
Suspended CronJobs are only patterns for `kubectl create job --from`. So no upgrade, rollback or sync starts a restore.
They exist only while the pods are stopped, and their Jobs go with them.
*/ -}}
{{- if and .Values.restore.at (not .Values.stopped) -}}
{{- fail "restore.at would also apply to a later restore: set it only together with stopped=true" -}}
{{- end -}}
{{- if and .Values.restore.ensemble (not .Values.stopped) -}}
{{- fail "restore.ensemble would also apply to a later restore: set it only together with stopped=true" -}}
{{- end -}}
{{- if .Values.stopped -}}
{{- $name := include "conclave.name" . -}}
{{- $restore := .Values.restore -}}
{{- $number := int $restore.pod -}}
{{- if ge $number (int .Values.replicas) }}{{ fail (printf "restore.pod is %d: the last pod is %d" $number (sub .Values.replicas 1)) }}{{ end -}}
{{- /* Also the claims above `replicas`: their members would continue the old cluster after the next growth. */ -}}
{{- $others := list -}}
{{- range without (until 9) $number }}{{ $others = append $others (printf "data-%s-%d" $name .) }}{{ end -}}

{{- $keyOption := compact (list (and $restore.identitySecret "--identity=/etc/conclave-identity/identity")) -}}
{{- $commands := dict "recover" (list "member" "recover-majority" "--fence" "--yes") "upload" (concat (list "snapshot" "restore" "-" "--alone") $keyOption) -}}
{{- with default .Values.backup.url $restore.from -}}
{{- $words := list "restore" "--alone" (print "--from=" .) -}}
{{- with $restore.at }}{{ $words = append $words (print "--at=" (ternary . (toJson .) (kindIs "string" .))) }}{{ end -}}
{{- with $restore.ensemble }}{{ $words = append $words (print "--ensemble=" .) }}{{ end -}}
{{- $_ := set $commands "restore" (concat $words $keyOption) -}}
{{- end -}}

{{- range $job, $words := $commands }}
{{- $identity := and (ne $job "recover") $restore.identitySecret }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "conclave.metadata" (list $ (print "-" $job)) | nindent 2 }}
spec:
  suspend: true
  # No year has this day.
  schedule: "0 0 31 2 *"
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        metadata:
          {{- include "conclave.jobPodMetadata" (list $ $job) | nindent 10 }}
        spec:
          restartPolicy: Never
          # That of the members, for their web identity.
          serviceAccountName: {{ $name }}
          automountServiceAccountToken: true
          {{- include "conclave.pod" $ | nindent 10 }}
          containers:
            - {{ include "conclave.container" $ | indent 14 | trim }}
              {{- if eq $job "upload" }}
              # `kubectl attach` sends the backup.
              stdin: true
              stdinOnce: true
              {{- end }}
              args:
                - kubernetes
                - alone
                {{- range $others }}
                - --other-claim={{ . }}
                {{- end }}
                - --
                {{- range append $words "--config=/etc/conclave/conclave.toml" }}
                - {{ include "conclave.literal" . }}
                {{- end }}
              env:
                - { name: CONCLAVE_MEMBER, value: {{ $name }}-{{ $number }} }
                {{- include "conclave.env" $ | nindent 16 }}
              {{- include "conclave.resources" $ | nindent 14 }}
              volumeMounts:
                {{- include "conclave.mounts" $ | nindent 16 }}
                {{- if $identity }}
                - { name: identity, mountPath: /etc/conclave-identity, readOnly: true }
                {{- end }}
          volumes:
            - { name: data, persistentVolumeClaim: { claimName: data-{{ $name }}-{{ $number }} } }
            {{- include "conclave.volumes" $ | nindent 12 }}
            {{- with $identity }}
            - { name: identity, secret: { secretName: {{ quote . }} } }
            {{- end }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "conclave.metadata" (list . "-restore") | nindent 2 }}
rules: [{ apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get], resourceNames: {{ toJson $others }} }]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "conclave.metadata" (list . "-restore") | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-restore }
subjects: [{ kind: ServiceAccount, name: {{ $name }} }]
{{- end }}
