{{- if eq (include "detcd.tls" .) "chart" -}}
{{- $args := append (include "detcd.certsArgs" . | fromJsonArray) "--renew" -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "detcd.metadata" (list . "-renew") | nindent 2 }}
spec:
  # Certificates last a year, so a client that never reloads its own keeps working for 11 months.
  schedule: "23 4 2 * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      {{- include "detcd.hookJob" (dict "root" . "account" "renew" "args" $args "retries" 6) | nindent 6 }}
{{- include "detcd.account" (dict "root" . "account" "renew" "rules" (include "detcd.certsRules" .)) }}
{{- end }}
