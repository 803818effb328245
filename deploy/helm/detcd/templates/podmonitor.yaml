{{- /* The alerts select this monitor's job, which is NAMESPACE/NAME. */ -}}
{{- if or .Values.podMonitor.enabled .Values.alerts.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "detcd.metadata" (list . "") | nindent 2 }}
    {{- with default .Values.alerts.labels .Values.podMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "detcd.labels" . | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      relabelings:
        # A pod's address changes with each restart.
        - {action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
{{- end }}
