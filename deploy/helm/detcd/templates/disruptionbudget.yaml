apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "detcd.metadata" (list . "") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "detcd.labels" . | nindent 6 }}
