{{/*
The content of --recover-file. The members stop serving once they read it, so mistakes fail here.
*/}}
{{- define "detcd.recovery" -}}
{{- $r := .Values.recovery -}}
{{- if and $r.from (not $r.name) -}}
{{- fail "recovery.from needs recovery.name: choose a name that no earlier recovery had" -}}
{{- else if and $r.name (not $r.from) -}}
{{- fail "recovery.name needs recovery.from: survivors, a bucket URL or a file" -}}
{{- else if $r.name -}}
{{- $words := list (include "detcd.text" $r.name) -}}
{{- $from := printf "from=%s" $r.from -}}
{{- $words = append $words (regexMatch "[\\s\\pZ\\x{85}]" $from | ternary (printf "\"%s\"" $from) $from) -}}

{{- with $r.members -}}
{{- $pods := list -}}
{{- range until (int $.Values.replicas) }}{{ $pods = append $pods (printf "%s-%d" (include "detcd.name" $) .) }}{{ end -}}
{{- range splitList "," (join "," .) -}}
{{- if not (has . $pods) }}{{ fail (printf "recovery.members has %q, but the pods are %s. If the recovery is done, clear recovery.name and recovery.from" . (join ", " $pods)) }}{{ end -}}
{{- end -}}
{{- $words = append $words (printf "members=%s" (join "," .)) -}}
{{- end -}}

{{- if gt (len (compact (list $r.toTime $r.toRevision $r.toEntry))) 1 -}}
{{- fail "set only one of recovery.toTime, recovery.toRevision and recovery.toEntry" -}}
{{- end -}}
{{- $identity := and $r.identity (printf "/etc/detcd/identity/%s" $r.identity) -}}
{{- $options := dict "series" $r.series "branch" $r.branch "identity" $identity "to-time" $r.toTime "to-revision" $r.toRevision "to-entry" $r.toEntry -}}
{{- range $key, $value := $options -}}
{{- if and $value (not (contains "://" $r.from)) -}}
{{- fail (printf "the recovery's %s applies only to a bucket: clear that value" $key) -}}
{{- else if $value -}}
{{- $words = append $words (printf "%s=%s" $key (include "detcd.text" $value)) -}}
{{- end -}}
{{- end -}}
{{- if $r.keepRevisions }}{{ $words = append $words "keep-revisions=true" }}{{ end -}}
{{- join " " $words -}}
{{- end -}}
{{- end }}
