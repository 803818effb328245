// Package decode decodes stored values for the command line and the web UI. It converts Kubernetes'
// protobuf to Kubernetes' JSON, recognizes secrets and encrypted values, and compares objects by
// field.
//
// Values are untrusted. No value causes a panic, and the time, memory and stack for each are
// bounded. Callers must escape and truncate the output.
//
// It links no Kubernetes code: the module in kinds generates types.txt from Kubernetes' types, and
// tests this package against them.
//
// Concurrency: all functions are safe for concurrent use.
package decode
