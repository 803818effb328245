# kubeadm puts detcd in etcd's place with this patch: copy it into a directory and name that.
#
#   kubeadm init --patches DIRECTORY          (and so for join and upgrade)
#
# The image is not public yet: build it with `make image`, and load it (deploy/README.md).
# It has the programs under etcd's names, too, and detcd takes the flags that kubeadm gives. All else stays as kubeadm writes it.
# A node that has etcd's data: see docs/migration.md first.
apiVersion: v1
kind: Pod
metadata:
  name: etcd
spec:
  # By default the image runs as a user who can't read kubeadm's keys.
  securityContext:
    runAsUser: 0
    runAsGroup: 0
  containers:
    - name: etcd
      image: ghcr.io/detcd/detcd:0.2.0-dev
