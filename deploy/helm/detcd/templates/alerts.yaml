{{- if .Values.alerts.enabled -}}
{{- $name := include "detcd.name" . -}}
{{- $rules := .Files.Get "files/alerts.yaml" -}}
{{- $rules = replace "{job=\"detcd\"" (printf "{job=\"%s/%s\"" .Release.Namespace $name) $rules -}}
{{- $rules = replace "cronjob=\"detcd-drill\"" (printf "namespace=\"%s\", cronjob=\"%s-drill\"" .Release.Namespace $name) $rules -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "detcd.metadata" (list . "") | nindent 2 }}
    {{- with .Values.alerts.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- fromYaml $rules | toYaml | nindent 2 }}
{{- end }}
