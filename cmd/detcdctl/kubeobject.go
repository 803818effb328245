package main

import (
	"bytes"
	"encoding/json"
	"time"

	"github.com/detcd/detcd/decode"
)

// isKubeObject says whether an API server of Kubernetes has stored a value. JSON must have a uid: a
// manifest that somebody keeps in the store has none.
func isKubeObject(value []byte) bool {
	if _, binary := decode.Kubernetes(value); binary {
		return true
	}
	return bytes.Contains(value, []byte(`"apiVersion"`)) && kubeField(value, "metadata", "uid") != nil
}

// isBeingDeleted says whether the deletion of an object has begun. Of an encrypted one nobody
// knows.
func isBeingDeleted(object []byte) bool {
	return kubeField(object, "metadata", "deletionTimestamp") != nil
}

// defaultLeaseDuration is the default of --leader-elect-lease-duration.
const defaultLeaseDuration = 15 * time.Second

// leaseDuration is the time within which the holder of a Lease renews it.
func leaseDuration(lease []byte) time.Duration {
	number, _ := kubeField(lease, "spec", "leaseDurationSeconds").(json.Number)
	if seconds, err := number.Int64(); err == nil && seconds > 0 {
		return time.Duration(seconds) * time.Second
	}
	return defaultLeaseDuration
}

// kubeField returns a field of a part of an object, or nil.
func kubeField(value []byte, part, name string) any {
	decoded := decode.Read(nil, value)
	if !decoded.Kubernetes {
		return nil
	}
	object, _ := decoded.Tree.(map[string]any)
	fields, _ := object[part].(map[string]any)
	return fields[name]
}
