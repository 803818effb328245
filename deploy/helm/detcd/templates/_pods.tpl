{{/* The fields that all pods share. */}}
{{- define "detcd.pod" -}}
enableServiceLinks: false
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" }}
{{- with get $.Values $field }}
{{ $field }}:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}

{{/* The fields that all containers share. */}}
{{- define "detcd.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (default .Chart.AppVersion .Values.image.tag) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The variables with which detcdctl and detcdutl use the Secret that is mounted at a directory. */}}
{{- define "detcd.clientEnv" -}}
- {name: ETCDCTL_CACERT, value: {{ . }}/ca.crt}
- {name: ETCDCTL_CERT, value: {{ . }}/tls.crt}
- {name: ETCDCTL_KEY, value: {{ . }}/tls.key}
{{- end }}

{{/* The bucket's credentials. */}}
{{- define "detcd.backupEnv" -}}
envFrom:
  - secretRef:
      name: {{ default (printf "%s-backup" (include "detcd.name" .)) .Values.backup.secret | quote }}
      optional: {{ empty .Values.backup.secret }}
{{- end }}

{{/* The metadata of a job's pods. They must not match the members' selector. */}}
{{- define "detcd.jobMetadata" -}}
labels:
  app.kubernetes.io/name: {{ include "detcd.name" . }}-job
{{- with .Values.jobs.podAnnotations }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/*
The spec of a Job that runs `detcdctl kubernetes-hook`. Takes root, account (the suffix of its
service account), args, and client (whether it connects to the members as root).
*/}}
{{- define "detcd.hookJob" -}}
{{- $name := include "detcd.name" .root -}}
{{- $tls := and .client .root.Values.tls.enabled -}}
backoffLimit: {{ default 0 .retries }}
ttlSecondsAfterFinished: 86400
template:
  metadata:
    {{- include "detcd.jobMetadata" .root | nindent 4 }}
  spec:
    restartPolicy: Never
    serviceAccountName: {{ $name }}-{{ .account }}
    {{- include "detcd.pod" .root | nindent 4 }}
    containers:
      - name: hook
        {{- include "detcd.container" .root | nindent 8 }}
        command: [/usr/local/bin/detcdctl, kubernetes-hook]
        args:
          {{- range .args }}
          - {{ include "detcd.literal" . }}
          {{- end }}
          - --name={{ $name }}
        env:
          - {name: TMPDIR, value: /scratch}
          {{- if $tls }}
          {{- include "detcd.clientEnv" "/etc/detcd/root" | nindent 10 }}
          {{- end }}
          {{- with .root.Values.jobs.extraEnv }}
          {{- toYaml . | nindent 10 }}
          {{- end }}
        resources:
          requests: {cpu: 10m, memory: 32Mi}
          limits: {memory: 128Mi}
        volumeMounts:
          - {name: scratch, mountPath: /scratch}
          {{- if $tls }}
          - {name: root, mountPath: /etc/detcd/root, readOnly: true}
          {{- end }}
    volumes:
      - {name: scratch, emptyDir: {medium: Memory}}
      {{- if $tls }}
      - name: root
        secret: {secretName: {{ $name }}-user-root, optional: true}
      {{- end }}
{{- end }}

{{/* The arguments that select the certificates, as a JSON list. */}}
{{- define "detcd.certsArgs" -}}
{{- list "certs" (printf "--hosts=%s" (include "detcd.hosts" .)) (printf "--users=%s" (include "detcd.users" .)) | toJson -}}
{{- end }}

{{/* The permissions to issue certificates. RBAC cannot limit a creation by name. */}}
{{- define "detcd.certsRules" -}}
{{- $name := include "detcd.name" . -}}
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, update]
  resourceNames:
    {{- range list "ca" "server" "peer" "client" }}
    - {{ $name }}-{{ . }}
    {{- end }}
    {{- range splitList "," (include "detcd.users" .) }}
    - {{ $name }}-user-{{ . }}
    {{- end }}
{{- end }}

{{/* A service account with a role. Takes root, account (the suffix of the names), rules and hook. */}}
{{- define "detcd.account" -}}
{{- $name := printf "%s-%s" (include "detcd.name" .root) .account -}}
{{- range $kind := list "ServiceAccount" "Role" "RoleBinding" }}
---
apiVersion: {{ eq $kind "ServiceAccount" | ternary "v1" "rbac.authorization.k8s.io/v1" }}
kind: {{ $kind }}
metadata:
  {{- include "detcd.metadata" (list $.root (printf "-%s" $.account)) | nindent 2 }}
  {{- with $.hook }}
  annotations:
    helm.sh/hook: {{ . }}
    helm.sh/hook-weight: "{{ eq $kind "RoleBinding" | ternary -2 -3 }}"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
  {{- end }}
{{- if eq $kind "Role" }}
rules:
  {{- trim $.rules | nindent 2 }}
{{- else if eq $kind "RoleBinding" }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ $.root.Release.Namespace | quote }}}
{{- end }}
{{- end }}
{{- end }}
