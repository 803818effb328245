apiVersion: v2
name: detcd
description: A replicated key-value store with the etcd v3 API
type: application
version: 0.5.0
appVersion: 0.5.0
# For the sleep action of a preStop hook.
kubeVersion: ">=1.30.0-0"
home: https://github.com/detcd/detcd
