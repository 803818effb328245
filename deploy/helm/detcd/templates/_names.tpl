{{/* The name of the StatefulSet, and the prefix of all other names. */}}
{{- define "detcd.name" -}}
{{- $name := printf "%s-detcd" .Release.Name -}}
{{- if contains "detcd" .Release.Name }}{{ $name = .Release.Name }}{{ end -}}
{{- $name = default $name .Values.fullnameOverride -}}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,45}$" $name) -}}
{{- fail (printf "the name %q must begin with a letter, and have at most 46 letters, digits and hyphens: set fullnameOverride" $name) -}}
{{- end -}}
{{- $name -}}
{{- end }}

{{/* The members' only selector. A second label would change the StatefulSet's immutable selector. */}}
{{- define "detcd.labels" -}}
app.kubernetes.io/name: {{ include "detcd.name" . }}
{{- end }}

{{- define "detcd.metadata" -}}
name: {{ include "detcd.name" (first .) }}{{ last . }}
namespace: {{ (first .).Release.Namespace | quote }}
labels:
  {{- include "detcd.labels" (first .) | nindent 2 }}
{{- end }}

{{- define "detcd.scheme" -}}
{{- ternary "https" "http" .Values.tls.enabled -}}
{{- end }}

{{/* Who issues the certificates: off, cert-manager or chart. */}}
{{- define "detcd.tls" -}}
{{- if and .Values.tls.certManager (not .Values.tls.enabled) -}}
{{- fail "tls.certManager needs tls.enabled" -}}
{{- else if and (not .Values.tls.enabled) (or .Values.tls.users .Values.tls.extraHosts .Values.tls.rotateCA) -}}
{{- fail "tls.users, tls.extraHosts and tls.rotateCA need tls.enabled" -}}
{{- else if and .Values.tls.certManager .Values.tls.rotateCA -}}
{{- fail "tls.rotateCA cannot rotate the CAs of cert-manager" -}}
{{- end -}}
{{- ternary (ternary "cert-manager" "chart" (eq true .Values.tls.certManager)) "off" .Values.tls.enabled -}}
{{- end }}

{{/* The client URLs of all members. */}}
{{- define "detcd.endpoints" -}}
{{- $name := include "detcd.name" . -}}
{{- range $i := until (int .Values.replicas) -}}
{{- if $i }},{{ end -}}
{{ include "detcd.scheme" $ }}://{{ $name }}-{{ $i }}.{{ $name }}.{{ $.Release.Namespace }}.svc:2379
{{- end -}}
{{- end }}

{{/* The names in the members' certificates. Wildcards cover any number of members. */}}
{{- define "detcd.hosts" -}}
{{- $name := include "detcd.name" . -}}
{{- $ns := .Release.Namespace -}}
{{- $hosts := list -}}
{{- $domains := list (printf ".%s.svc" $ns) (printf ".%s.svc.%s" $ns .Values.clusterDomain) "" -}}
{{- if not (regexMatch "^[0-9]+$" $ns) }}{{ $domains = append $domains (printf ".%s" $ns) }}{{ end -}}
{{- range $domains -}}
{{- $hosts = concat $hosts (list (printf "%s-client%s" $name .) (printf "%s%s" $name .) (printf "*.%s%s" $name .)) -}}
{{- end -}}
{{- concat $hosts .Values.tls.extraHosts | join "," -}}
{{- end }}

{{/* The users that get a certificate. */}}
{{- define "detcd.users" -}}
{{- prepend .Values.tls.users "root" | uniq | join "," -}}
{{- end }}

{{/* Text in a container's arguments, where Kubernetes would expand $(NAME). */}}
{{- define "detcd.literal" -}}
{{- replace "$" "$$" . | quote -}}
{{- end }}

{{/* A string or a whole number as text. Helm reads the numbers of a values file as floats. */}}
{{- define "detcd.text" -}}
{{- if kindIs "float64" . }}{{ int64 . }}{{ else }}{{ . }}{{ end -}}
{{- end }}
