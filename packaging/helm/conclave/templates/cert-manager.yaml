{{- /* Each certificate of the members' CA can act as a member. So the release has a CA of its own, and no shared issuer. */ -}}
{{- if eq (include "conclave.peersMode" .) "certManager" -}}
{{- $name := include "conclave.name" . -}}
{{- if .Values.plainManifest }}{{ fail "cert-manager needs the namespace in the members' names: set plainManifest to false" }}{{ end -}}
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "conclave.metadata" (list . "-self-signed") | nindent 2 }}
spec: { selfSigned: {} }
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "conclave.metadata" (list . "-ca") | nindent 2 }}
spec:
  isCA: true
  commonName: {{ $name }} members
  secretName: {{ $name }}-ca
  duration: 87600h
  # With the same key, old and new certificates stay valid across a renewal.
  privateKey: { algorithm: ECDSA, size: 256, rotationPolicy: Never }
  issuerRef: { kind: Issuer, name: {{ $name }}-self-signed }
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "conclave.metadata" (list . "-ca") | nindent 2 }}
spec: { ca: { secretName: {{ $name }}-ca } }
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "conclave.metadata" (list . "-peers") | nindent 2 }}
spec:
  secretName: {{ include "conclave.peersSecret" . }}
  dnsNames: ["*.{{ include "conclave.domain" . }}"]
  usages: [digital signature, server auth, client auth]
  privateKey: { algorithm: ECDSA, size: 256 }
  issuerRef: { kind: Issuer, name: {{ $name }}-ca }
{{- end }}
