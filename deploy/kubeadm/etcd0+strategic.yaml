# This patch makes kubeadm run detcd instead of etcd. Copy it into a directory, and run:
#
#   kubeadm init --patches DIRECTORY          (likewise for join and upgrade)
#
# The image is not public yet: build it with `make image`, and load it (deploy/README.md).
# It also has the binaries under etcd's names, so kubeadm's command and flags stay unchanged.
# If the node already has etcd data, read docs/migration.md first.
apiVersion: v1
kind: Pod
metadata:
  name: etcd
spec:
  # The image's default user cannot read kubeadm's private keys.
  securityContext:
    runAsUser: 0
    runAsGroup: 0
  containers:
    - name: etcd
      image: ghcr.io/detcd/detcd:0.5.0
