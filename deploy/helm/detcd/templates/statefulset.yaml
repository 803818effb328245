apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "detcd.metadata" (list . "") | nindent 2 }}
spec:
  serviceName: {{ include "detcd.name" . }}
  replicas: {{ int .Values.replicas }}
  # A bootstrap needs all pods, and readiness a quorum, so the pods must start together.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "detcd.labels" . | nindent 6 }}
  template:
    {{- include "detcd.member" . | nindent 4 }}
  {{- /* No whenScaled: Delete, with which `kubectl scale --replicas=0` would delete all data. */}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
