{{- if and .Values.backup.to .Values.backup.drill.enabled -}}
{{- $identity := .Values.backup.drill.identitySecret -}}
{{- if and (not $identity) (not (has .Values.backup.recipient (list "" "off"))) -}}
{{- fail "the drill cannot read encrypted backups: set backup.drill.identitySecret, or backup.drill.enabled=false" -}}
{{- end -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "detcd.metadata" (list . "-drill") | nindent 2 }}
spec:
  schedule: {{ quote .Values.backup.drill.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 1
      # A drill that hangs must not block the next.
      activeDeadlineSeconds: 43200
      template:
        metadata:
          {{- include "detcd.jobMetadata" . | nindent 10 }}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          {{- with .Values.serviceAccountName }}
          serviceAccountName: {{ quote . }}
          {{- end }}
          {{- include "detcd.pod" . | nindent 10 }}
          containers:
            - name: drill
              {{- include "detcd.container" . | nindent 14 }}
              command: [/usr/local/bin/detcdutl, backup, verify]
              args:
                - {{ include "detcd.literal" .Values.backup.to }}
                - --endpoints={{ include "detcd.endpoints" . }}
                {{- if $identity }}
                - --identity=/etc/detcd/identity/key.txt
                {{- end }}
                {{- range .Values.extraArgs }}
                {{- if regexMatch "^--backup-metadata-credentials(=true)?$" . }}
                - --metadata-credentials
                {{- end }}
                {{- end }}
              {{- include "detcd.backupEnv" . | nindent 14 }}
              env:
                - {name: TMPDIR, value: /scratch}
                {{- if .Values.tls.enabled }}
                {{- include "detcd.clientEnv" "/etc/detcd/root" | nindent 16 }}
                {{- end }}
                {{- with .Values.jobs.extraEnv }}
                {{- toYaml . | nindent 16 }}
                {{- end }}
              resources:
                requests: {cpu: 100m}
                {{- with .Values.resources.limits }}
                limits: {{ pick . "memory" | toJson }}
                {{- end }}
              volumeMounts:
                - {name: scratch, mountPath: /scratch}
                {{- if .Values.tls.enabled }}
                - {name: root, mountPath: /etc/detcd/root, readOnly: true}
                {{- end }}
                {{- if $identity }}
                - {name: identity, mountPath: /etc/detcd/identity, readOnly: true}
                {{- end }}
                {{- with .Values.extraVolumeMounts }}
                {{- toYaml . | nindent 16 }}
                {{- end }}
          volumes:
            - {name: scratch, emptyDir: {}}
            {{- if .Values.tls.enabled }}
            - name: root
              secret: {secretName: {{ include "detcd.name" . }}-user-root}
            {{- end }}
            {{- with $identity }}
            - name: identity
              secret: {secretName: {{ quote . }}}
            {{- end }}
            {{- with .Values.extraVolumes }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
{{- end }}
