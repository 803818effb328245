# A daily restore drill for the cluster in detcd.yaml, whose members need --backup-to. See
# docs/backup-restore.md. First store that URL, and credentials that can list and read the bucket:
#
#   kubectl create secret generic detcd-drill --from-literal=BACKUP_URL=s3://backups/prod \
#     --from-literal=AWS_ACCESS_KEY_ID=... --from-literal=AWS_SECRET_ACCESS_KEY=...
#
# With authentication, add ETCDCTL_USER and ETCDCTL_PASSWORD. For encrypted backups, mount the
# private key and add --identity=FILE. The alert DetcdDrillJobOverdue needs kube-state-metrics.
# The image is not public yet: build it with `make image`, and load it (deploy/README.md).
apiVersion: batch/v1
kind: CronJob
metadata:
  name: detcd-drill
  labels: &labels
    app.kubernetes.io/name: detcd-drill
spec:
  schedule: "47 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 1
      # A drill that hangs must not block the next.
      activeDeadlineSeconds: 43200
      template:
        metadata:
          labels: *labels
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            fsGroup: 65532
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: drill
              image: ghcr.io/detcd/detcd:0.5.0
              command: [/usr/local/bin/detcdutl]
              args: [backup, verify, $(BACKUP_URL), "--endpoints=http://detcd-client:2379"]
              envFrom:
                - secretRef: {name: detcd-drill}
              env:
                - {name: TMPDIR, value: /scratch}
              # The drill needs about as much memory and disk space as a member.
              resources:
                requests: {cpu: 100m}
                limits: {memory: 1Gi}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              volumeMounts:
                - {name: scratch, mountPath: /scratch}
          volumes:
            - {name: scratch, emptyDir: {}}
