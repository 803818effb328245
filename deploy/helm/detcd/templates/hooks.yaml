{{- /*
Package cmd/internal/charthook describes these jobs. No template reads the cluster or creates a key,
so `helm template` renders what `helm upgrade` does. Argo CD runs pre-install and pre-upgrade hooks
before each sync, and post-install and post-upgrade hooks after it.
*/ -}}
{{- $name := include "detcd.name" . -}}
{{- $tls := include "detcd.tls" . -}}

{{- define "detcd.hookRules" -}}
{{- $name := include "detcd.name" . -}}
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get]
  resourceNames: [{{ $name }}]
{{- with untilStep 1 (int .Values.replicas) 1 }}
- apiGroups: [""]
  resources: [persistentvolumeclaims, pods]
  verbs: [delete]
  resourceNames:
    {{- range . }}
    - {{ $name }}-{{ . }}
    - data-{{ $name }}-{{ . }}
    {{- end }}
{{- end }}
{{- if eq (include "detcd.tls" .) "chart" }}
{{ include "detcd.certsRules" . }}
- apiGroups: [""]
  resources: [secrets]
  verbs: [create]
{{- end }}
{{- end -}}

{{- define "detcd.bootstrapRules" -}}
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get, update]
  resourceNames: [{{ include "detcd.name" . }}]
{{- end -}}

{{- /* Takes root, suffix, events and weight, and the arguments of detcd.hookJob. */ -}}
{{- define "detcd.hook" }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "detcd.metadata" (list .root .suffix) | nindent 2 }}
  annotations:
    helm.sh/hook: {{ .events }}
    helm.sh/hook-weight: "{{ .weight }}"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  {{- include "detcd.hookJob" . | nindent 2 }}
{{- end -}}

{{- /* These permissions exist only while the hooks run. */ -}}
{{- include "detcd.account" (dict "root" . "account" "hook" "rules" (include "detcd.hookRules" .) "hook" "pre-install,pre-upgrade,pre-rollback") }}

{{- $args := list "members" (printf "--replicas=%d" (int .Values.replicas)) (printf "--tls=%s" $tls) (printf "--pod-template=%s" (include "detcd.memberHash" .)) (printf "--recovery=%s" (include "detcd.recovery" .)) }}
{{- include "detcd.hook" (dict "root" . "suffix" "-members" "events" "pre-install,pre-upgrade" "weight" 0 "account" "hook" "args" $args "client" true) }}
{{- include "detcd.hook" (dict "root" . "suffix" "-rollback" "events" "pre-rollback" "weight" 0 "account" "hook" "args" (append $args "--rollback") "client" true) }}

{{- /* It follows the hook that refuses a change of tls, or it would overwrite cert-manager's Secrets. */ -}}
{{- if eq $tls "chart" }}
{{- $args = append (include "detcd.certsArgs" . | fromJsonArray) (printf "--rotate-ca=%s" .Values.tls.rotateCA) }}
{{- include "detcd.hook" (dict "root" . "suffix" "-certs" "events" "pre-install,pre-upgrade" "weight" 1 "account" "hook" "args" $args) }}
{{- end }}

{{- /* Its account is permanent, so that it still completes after Helm has stopped waiting. */ -}}
{{- include "detcd.account" (dict "root" . "account" "bootstrapped" "rules" (include "detcd.bootstrapRules" .)) }}
{{- include "detcd.hook" (dict "root" . "suffix" "-bootstrapped" "events" "post-install,post-upgrade,post-rollback" "weight" 0 "account" "bootstrapped" "args" (list "bootstrapped") "retries" 6) }}
