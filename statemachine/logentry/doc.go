// Package logentry defines the payload of a Raft log entry, and its encoding. It also validates and
// classifies requests, as far as that needs no state. Package statemachine applies the entries.
//
// The payload is a Proposal. Its requests are etcd's InternalRaftRequest messages. Two kinds of
// data that this message has no field for travel as unknown fields: a ReadSet and a Follow.
//
// Invariants:
//   - The package has no state. Each function depends on its arguments only.
//   - The encodings are stored in WALs and backups, and sent to peers. They change only with a new
//     format version, and all earlier versions stay readable.
//   - The handwritten codecs for puts and transactions are equivalent to package proto. They leave
//     any input that they do not fully understand to that package.
//   - Decoded requests may share memory with the input, which must not change afterwards.
package logentry
