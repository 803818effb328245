# Values that run detcd under Bitnami's etcd chart: see docs/helm-chart.md.
image: {registry: ghcr.io, repository: detcd/detcd, tag: 0.5.0}
# Otherwise the chart refuses any image but Bitnami's.
global: {security: {allowInsecureImages: true}}

# These call Bitnami's scripts.
preUpgradeJob: {enabled: false}
removeMemberOnContainerTermination: false
defrag: {enabled: false}
livenessProbe: {enabled: false}
readinessProbe: {enabled: false}

# With TLS, add `scheme: HTTPS`. With client certificates, use a port of ETCD_LISTEN_METRICS_URLS.
customLivenessProbe:
  httpGet: {path: /livez, port: client}
  initialDelaySeconds: 60
  timeoutSeconds: 15
  failureThreshold: 6
customReadinessProbe:
  httpGet: {path: /readyz, port: client}
  timeoutSeconds: 10
