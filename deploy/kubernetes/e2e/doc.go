// Package e2e runs kube-apiserver on a detcd cluster, with TLS and client certificates, as kubeadm
// sets it up. `make e2e-kube` builds the binaries and runs the tests. Each subdirectory is a module
// that builds one kube-apiserver version.
package e2e
