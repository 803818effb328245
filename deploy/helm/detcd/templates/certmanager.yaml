{{- /* The same Secrets and certificate profiles as the chart's own jobs create. */ -}}
{{- if eq (include "detcd.tls" .) "cert-manager" -}}
{{- $name := include "detcd.name" . -}}
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "detcd.metadata" (list . "-self-signed") | nindent 2 }}
spec:
  selfSigned: {}
{{- range $ca := list "client-ca" "peer-ca" }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "detcd.metadata" (list $ (printf "-%s" $ca)) | nindent 2 }}
spec:
  secretName: {{ $name }}-{{ $ca }}
  isCA: true
  commonName: {{ $name }} {{ $ca }}
  duration: 87600h
  # A renewal with a new key would lock out all holders of the old CA's certificates.
  privateKey: {algorithm: ECDSA, rotationPolicy: Never}
  issuerRef: {name: {{ $name }}-self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "detcd.metadata" (list $ (printf "-%s" $ca)) | nindent 2 }}
spec:
  ca: {secretName: {{ $name }}-{{ $ca }}}
{{- end }}

{{- /* Each certificate's common name, which is a user at the client port. */ -}}
{{- $commonNames := dict "server" "" "peer" "member" "client" "" }}
{{- range splitList "," (include "detcd.users" .) }}
{{- $_ := set $commonNames (printf "user-%s" .) . }}
{{- end }}
{{- range $holder, $commonName := $commonNames }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "detcd.metadata" (list $ (printf "-%s" $holder)) | nindent 2 }}
spec:
  secretName: {{ $name }}-{{ $holder }}
  subject: {organizations: [detcd]}
  {{- with $commonName }}
  commonName: {{ quote . }}
  {{- end }}
  {{- if has $holder (list "server" "peer") }}
  dnsNames: {{ append (splitList "," (include "detcd.hosts" $)) "localhost" | toJson }}
  ipAddresses: [127.0.0.1, "::1"]
  usages: [digital signature, client auth, server auth]
  {{- else }}
  {{- /* cert-manager requires some name. */}}
  uris: ["urn:detcd:{{ $holder }}"]
  usages: [digital signature, client auth]
  {{- end }}
  duration: 8760h
  privateKey: {algorithm: ECDSA}
  issuerRef: {name: {{ $name }}-{{ eq $holder "peer" | ternary "peer-ca" "client-ca" }}}
{{- end }}
{{- end }}
