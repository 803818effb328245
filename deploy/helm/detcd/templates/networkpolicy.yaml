{{- if and .Values.networkPolicy.clients (not .Values.networkPolicy.enabled) -}}
{{- fail "networkPolicy.clients needs networkPolicy.enabled" -}}
{{- end -}}
{{- if .Values.networkPolicy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "detcd.metadata" (list . "") | nindent 2 }}
spec:
  # The peer port bypasses authentication, so only members may reach it. The cluster's network
  # plugin must enforce NetworkPolicies.
  podSelector:
    matchLabels:
      {{- include "detcd.labels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              {{- include "detcd.labels" . | nindent 14 }}
      ports:
        - port: 2380
    {{- with .Values.networkPolicy.clients }}
    - from:
        - podSelector:
            matchExpressions:
              - key: app.kubernetes.io/name
                operator: In
                values: [{{ include "detcd.name" $ }}, {{ include "detcd.name" $ }}-job]
        {{- toYaml . | nindent 8 }}
      ports:
        - port: 2379
    - ports:
        - port: 2381
    {{- else }}
    # This rule admits everybody. Policies add up, so remove it if another one selects the clients.
    - ports:
        - port: 2379
        - port: 2381
    {{- end }}
{{- end }}
