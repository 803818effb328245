# Hourly snapshots of the cluster in detcd.yaml, kept for a week. See docs/backup-restore.md.
# The image is not public yet: build it with `make image`, and load it (deploy/README.md).
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: detcd-snapshots
  labels:
    app.kubernetes.io/name: detcd-snapshots
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 20Gi}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: detcd-snapshot
  labels: &labels
    app.kubernetes.io/name: detcd-snapshots
spec:
  schedule: "17 * * * *"
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 600
  jobTemplate:
    spec:
      backoffLimit: 3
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
          initContainers:
            - name: save
              image: ghcr.io/detcd/detcd:0.4.0
              command: [/usr/local/bin/detcdctl]
              # The pod name includes the scheduled time, so file names are unique.
              args: [snapshot, save, /snapshots/$(POD_NAME).db]
              env:
                - name: POD_NAME
                  valueFrom: {fieldRef: {fieldPath: metadata.name}}
                - name: ETCDCTL_ENDPOINTS
                  value: http://detcd-client:2379
              securityContext: &confined
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              volumeMounts: &mounts
                - {name: snapshots, mountPath: /snapshots}
          # Old snapshots are deleted only after a new one is saved.
          containers:
            - name: prune
              image: busybox:1.37
              command: [find, /snapshots, -name, "*.db", -mtime, "+6", -print, -delete]
              securityContext: *confined
              volumeMounts: *mounts
          volumes:
            - name: snapshots
              persistentVolumeClaim: {claimName: detcd-snapshots}
