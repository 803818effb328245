# Values that turn on every optional object and field, except cert-manager's.
imagePullSecrets: [{name: registry}]
tls: {users: [app], extraHosts: [kv.example.com]}
backup:
  to: s3://backups/prod?region=eu-west-1
  secret: bucket
  recipient: age1example
  drill: {identitySecret: drill-key}
recovery: {name: moved, from: /snapshots/backup.db, snapshotClaim: snapshots}
podMonitor: {enabled: true, labels: {release: prometheus}}
alerts: {enabled: true, labels: {release: prometheus}}
networkPolicy: {clients: [{podSelector: {matchLabels: {app: web}}}]}
storage: {size: 20Gi, className: fast}
autoCompactionRetention: 0
extraArgs: [--log-level=warn]
extraEnv: [{name: ETCD_BACKUP_KEEP, value: 30d}]
podAnnotations: {example.com/note: x}
podLabels: {team: storage}
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector: {matchLabels: {app.kubernetes.io/name: detcd}}
priorityClassName: high
serviceAccountName: bucket-role
extraVolumes: [{name: more, emptyDir: {}}]
extraVolumeMounts: [{name: more, mountPath: /more}]
jobs:
  extraEnv: [{name: ETCDCTL_DIAL_TIMEOUT, value: 5s}]
  podAnnotations: {sidecar.istio.io/inject: "false"}
nodeSelector: {disk: ssd}
tolerations: [{key: dedicated, operator: Exists}]
