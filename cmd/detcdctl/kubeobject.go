package main

import (
	"bytes"
	"encoding/json"
	"time"

	"github.com/detcd/detcd/internal/decode"
)

// isKubeObject reports whether a Kubernetes API server stored value. JSON must have a uid, which a
// manifest stored by a user lacks.
func isKubeObject(value []byte) bool {
	if _, binary := decode.Kubernetes(value); binary {
		return true
	}
	return bytes.Contains(value, []byte(`"apiVersion"`)) && kubeField(value, "metadata", "uid") != nil
}

// isBeingDeleted reports whether an object is terminating. It is false for encrypted objects.
func isBeingDeleted(object []byte) bool {
	return kubeField(object, "metadata", "deletionTimestamp") != nil
}

// haveDifferentUIDs is false if either UID is unreadable, as in an encrypted or damaged object.
func haveDifferentUIDs(a, b []byte) bool {
	uidA, _ := kubeField(a, "metadata", "uid").(string)
	uidB, _ := kubeField(b, "metadata", "uid").(string)
	return uidA != "" && uidB != "" && uidA != uidB
}

// defaultLeaseDuration is the default of --leader-elect-lease-duration.
const defaultLeaseDuration = 15 * time.Second

// leaseDuration returns the time within which a Lease's holder must renew it.
func leaseDuration(lease []byte) time.Duration {
	number, _ := kubeField(lease, "spec", "leaseDurationSeconds").(json.Number)
	if seconds, err := number.Int64(); err == nil && seconds > 0 {
		return time.Duration(seconds) * time.Second
	}
	return defaultLeaseDuration
}

// kubeField returns the field part.name of an object, or nil.
func kubeField(value []byte, section, name string) any {
	decoded := decode.Read(nil, value)
	if !decoded.Kubernetes {
		return nil
	}
	object, _ := decoded.Tree.(map[string]any)
	fields, _ := object[section].(map[string]any)
	return fields[name]
}
