# See docs/kubernetes.md. NAME is the release's name, with "-detcd" unless it contains "detcd".

# Replaces NAME. It cannot change later.
fullnameOverride: ""

# The number of members: 1, 3, 5 or 7. Change it only with `helm upgrade`, never `kubectl scale`.
replicas: 3

image:
  repository: ghcr.io/detcd/detcd
  # By default the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Mutual TLS for clients and peers. enabled and certManager cannot change later.
tls:
  enabled: true
  # Let cert-manager create and renew the CAs and certificates, instead of the chart's jobs.
  certManager: false
  # Each gets a Secret NAME-user-USER, whose certificate authenticates that user. root always does.
  users: []
  # More DNS names at which clients reach the members.
  extraHosts: []
  # A phase of the CAs' rotation: begin, switch or finish. Not with certManager.
  rotateCA: ""
clusterDomain: cluster.local

# Continuous backup: see docs/backup-restore.md.
backup:
  # A bucket URL, such as s3://backups/prod.
  to: ""
  # A Secret with variables such as AWS_ACCESS_KEY_ID. By default NAME-backup, if it exists.
  secret: ""
  # Public keys to encrypt to, separated by commas.
  recipient: ""
  # The restore drill runs if `to` is set. It needs about a member's memory and disk space.
  drill:
    enabled: true
    schedule: "47 3 * * *"
    # With a recipient: a Secret that has the private key as key.txt.
    identitySecret: ""

# A recovery runs once for each name, and can stay in the values: see docs/disaster-recovery.md.
recovery:
  name: ""
  # survivors, a bucket URL, or a file such as /snapshots/backup.db.
  from: ""
  # The pods that must take part. By default all.
  members: []
  # For a bucket: the series and branch, and at most one restore point.
  series: ""
  branch: ""
  toTime: ""
  toRevision: 0
  toEntry: 0
  # For an encrypted bucket: the entry of the Secret NAME-recovery that has the private key.
  identity: ""
  # Do not skip revisions. Only for a migration, which loses no write.
  keepRevisions: false
  # A claim that all pods can mount, at /snapshots. This changes the pods, and a StatefulSet replaces
  # only one while none is ready, so delete them after the upgrade.
  snapshotClaim: ""

# Both need the Prometheus operator. Its selectors may require labels.
podMonitor:
  enabled: false
  labels: {}
alerts:
  enabled: false
  labels: {}

# Only members may reach the peer port, if the network plugin enforces policies.
networkPolicy:
  enabled: true
  # Sources that may reach the client port, as in a policy's `from`. By default all.
  clients: []

# Each member's volume. These cannot change later: to grow the volumes, edit their claims.
storage:
  size: 8Gi
  className: ""

# Keys and small values must fit in memory: see docs/sizing.md.
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 1Gi}

# "0" if the clients compact, as kube-apiserver does.
autoCompactionRetention: 1h

# For the members. See docs/configuration.md.
extraArgs: []
extraEnv: []
podAnnotations: {}
podLabels: {}
affinity: {}
priorityClassName: ""

# For the members and the drill: a cloud role's service account, or a shared backup directory.
serviceAccountName: ""
extraVolumes: []
extraVolumeMounts: []

# For the hooks, the renewal and the drill.
jobs:
  # With authentication but without TLS, set ETCDCTL_USER and ETCDCTL_PASSWORD for root.
  extraEnv: []
  podAnnotations: {}

# For all pods. OpenShift assigns the IDs itself: set them to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
nodeSelector: {}
tolerations: []
