{{- /* Helm's `lookup` finds nothing under `helm template` and Argo CD, so each rendering would make a new CA. */ -}}
{{- define "conclave.secretJobMetadata" -}}
{{ include "conclave.metadata" (list (first .) "-secret") }}
annotations:
  helm.sh/hook: pre-install,pre-upgrade,pre-rollback
  helm.sh/hook-weight: {{ last . | quote }}
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end -}}

{{- if not (has (include "conclave.peersMode" .) (list "certManager" "secret")) -}}
{{- $name := include "conclave.name" . -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "conclave.secretJobMetadata" (list . -2) | nindent 2 }}
automountServiceAccountToken: false
---
# The Job can neither read nor change a Secret.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "conclave.secretJobMetadata" (list . -2) | nindent 2 }}
rules: [{ apiGroups: [""], resources: [secrets], verbs: [create] }]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "conclave.secretJobMetadata" (list . -1) | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-secret }
subjects: [{ kind: ServiceAccount, name: {{ $name }}-secret }]
---
# Creates the Secret with the members' certificate and password, unless it exists.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "conclave.secretJobMetadata" (list . 0) | nindent 2 }}
spec:
  backoffLimit: 4
  # Kubernetes refuses a new image for an existing Job.
  ttlSecondsAfterFinished: 120
  template:
    metadata:
      {{- include "conclave.jobPodMetadata" (list . "secret") | nindent 6 }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ $name }}-secret
      automountServiceAccountToken: true
      {{- include "conclave.pod" . | nindent 6 }}
      containers:
        - {{ include "conclave.container" . | indent 10 | trim }}
          args: [kubernetes, secret, {{ include "conclave.peersSecret" . }}, --service, {{ $name }}]
          {{- include "conclave.jobResources" . | nindent 10 }}
{{- end }}
