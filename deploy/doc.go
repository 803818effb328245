// Package deploy holds the deployment files for systemd, Compose, Helm, Kubernetes and kubeadm,
// which README.md lists. Its tests check them against detcd's flags, variables, ports, probes and
// versions.
package deploy
