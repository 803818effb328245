{{- /*
The next upgrade's hook compares its values with replicas, tls, pod-template and recovery. After the
bootstrap, a hook adds initial-cluster-state. That key is not rendered, so Helm and Argo CD keep it.
*/ -}}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "detcd.metadata" (list . "") | nindent 2 }}
data:
  endpoints: {{ include "detcd.endpoints" . }}
  recovery: {{ include "detcd.recovery" . | quote }}
  replicas: "{{ int .Values.replicas }}"
  tls: {{ include "detcd.tls" . | quote }}
  pod-template: {{ include "detcd.memberHash" . | quote }}
