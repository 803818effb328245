// Package parse reads the durations, sizes, timestamps and endpoints that people give to detcd's
// own settings, so that a spelling means the same in every binary. Settings inherited from etcd
// keep etcd's syntax, and do not use it.
//
// Errors show an example and never repeat the input, which may hold a secret.
package parse
