{{/*
The members' pod template. The member list is part of it, so that scaling restarts the members:
a recovery needs the same --initial-cluster in all running processes.
*/}}
{{- define "detcd.member" -}}
{{- $name := include "detcd.name" . -}}
{{- $scheme := include "detcd.scheme" . -}}
{{- $cluster := list -}}
{{- range until (int .Values.replicas) -}}
{{- $cluster = append $cluster (printf "%s-%d=%s://%s-%d.%s.$(POD_NAMESPACE).svc:2380" $name . $scheme $name . $name) -}}
{{- end -}}
metadata:
  labels:
    {{- include "detcd.labels" . | nindent 4 }}
    {{- with .Values.podLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- with .Values.podAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  automountServiceAccountToken: false
  terminationGracePeriodSeconds: 30
  {{- include "detcd.pod" . | nindent 2 }}
  {{- range $field := list "serviceAccountName" "priorityClassName" "affinity" }}
  {{- with get $.Values $field }}
  {{ $field }}: {{ toJson . }}
  {{- end }}
  {{- end }}
  topologySpreadConstraints:
    {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
    - maxSkew: 1
      topologyKey: {{ . }}
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels:
          {{- include "detcd.labels" $ | nindent 10 }}
    {{- end }}
  containers:
    - name: detcd
      {{- include "detcd.container" . | nindent 6 }}
      command: [/usr/local/bin/detcd]
      args:
        - --name=$(POD_NAME)
        - --data-dir=/var/lib/detcd/data
        - --initial-cluster={{ join "," $cluster }}
        - --initial-cluster-token={{ $name }}.$(POD_NAMESPACE)
        - --initial-advertise-peer-urls={{ $scheme }}://$(POD_NAME).{{ $name }}.$(POD_NAMESPACE).svc:2380
        - --advertise-client-urls={{ $scheme }}://$(POD_NAME).{{ $name }}.$(POD_NAMESPACE).svc:2379
        - --listen-peer-urls={{ $scheme }}://0.0.0.0:2380
        - --listen-client-urls={{ $scheme }}://0.0.0.0:2379
        - --listen-metrics-urls=http://0.0.0.0:2381
        - {{ printf "--auto-compaction-retention=%s" (include "detcd.text" .Values.autoCompactionRetention) | quote }}
        - --repair-from-peers=true
        {{- /* Scaling adds all new members at once, as learners. */}}
        - --learner-auto-promote=true
        - --max-learners=6
        {{- if .Values.tls.enabled }}
        - --cert-file=/etc/detcd/server/tls.crt
        - --key-file=/etc/detcd/server/tls.key
        - --trusted-ca-file=/etc/detcd/server/ca.crt
        - --client-cert-auth=true
        - --peer-cert-file=/etc/detcd/peer/tls.crt
        - --peer-key-file=/etc/detcd/peer/tls.key
        - --peer-trusted-ca-file=/etc/detcd/peer/ca.crt
        - --peer-client-cert-auth=true
        {{- /* DNS lags behind a new pod's address. The peers' CA signs only for members. */}}
        - --peer-skip-client-san-verification=true
        - --peer-cert-allowed-cn=member
        {{- end }}
        {{- with .Values.backup.to }}
        - {{ include "detcd.literal" (printf "--backup-to=%s" .) }}
        {{- end }}
        {{- with .Values.backup.recipient }}
        - {{ include "detcd.literal" (printf "--backup-recipient=%s" .) }}
        {{- end }}
        {{- range .Values.extraArgs }}
        - {{ quote . }}
        {{- end }}
      {{- include "detcd.backupEnv" . | nindent 6 }}
      env:
        - name: POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: POD_NAMESPACE
          valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
        - name: ETCD_INITIAL_CLUSTER_STATE
          valueFrom:
            configMapKeyRef: {name: {{ $name }}, key: initial-cluster-state, optional: true}
        - {name: ETCD_RECOVER_FILE, value: /etc/detcd/release/recovery}
        {{- if .Values.tls.enabled }}
        {{- include "detcd.clientEnv" "/etc/detcd/server" | nindent 8 }}
        {{- end }}
        {{- with .Values.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      ports:
        - {name: client, containerPort: 2379}
        - {name: peer, containerPort: 2380}
        - {name: metrics, containerPort: 2381}
      # Allow ten minutes to load a large data set.
      startupProbe:
        httpGet: {path: /livez, port: metrics}
        periodSeconds: 2
        timeoutSeconds: 5
        failureThreshold: 300
      livenessProbe:
        httpGet: {path: /livez, port: metrics}
        periodSeconds: 10
        timeoutSeconds: 15
        failureThreshold: 6
      readinessProbe:
        httpGet: {path: /readyz, port: metrics}
        periodSeconds: 5
        timeoutSeconds: 10
        failureThreshold: 3
      # Serve until the Services have stopped sending new connections here.
      lifecycle: {preStop: {sleep: {seconds: 5}}}
      resources:
        {{- toYaml .Values.resources | nindent 8 }}
      volumeMounts:
        - {name: data, mountPath: /var/lib/detcd}
        - {name: release, mountPath: /etc/detcd/release, readOnly: true}
        - {name: identity, mountPath: /etc/detcd/identity, readOnly: true}
        {{- if .Values.tls.enabled }}
        - {name: server, mountPath: /etc/detcd/server, readOnly: true}
        - {name: peer, mountPath: /etc/detcd/peer, readOnly: true}
        {{- end }}
        {{- if .Values.recovery.snapshotClaim }}
        - {name: snapshots, mountPath: /snapshots, readOnly: true}
        {{- end }}
        {{- with .Values.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumes:
    # A recovery reaches running pods through these two, as it cannot wait for a rolling update.
    - name: release
      configMap: {name: {{ $name }}}
    - name: identity
      secret: {secretName: {{ $name }}-recovery, optional: true}
    {{- if .Values.tls.enabled }}
    - name: server
      secret: {secretName: {{ $name }}-server}
    - name: peer
      secret: {secretName: {{ $name }}-peer}
    {{- end }}
    {{- with .Values.recovery.snapshotClaim }}
    - name: snapshots
      persistentVolumeClaim: {claimName: {{ quote . }}, readOnly: true}
    {{- end }}
    {{- with .Values.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}

{{/* Changes exactly when an upgrade restarts the members. Comments and layout do not count. */}}
{{- define "detcd.memberHash" -}}
{{- include "detcd.member" . | fromYaml | toJson | sha256sum | trunc 16 -}}
{{- end }}
