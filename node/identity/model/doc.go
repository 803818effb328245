// Package model checks the protocols around Raft exhaustively: bootstrap, admission, membership
// changes, the hash check and repair, under wiped and damaged disks. It consists of tests; `make
// model` runs them with larger bounds.
//
// The decisions are the product's own: package identity's functions, and the state machine's rules
// for membership changes. The rest is abstracted:
//
//   - Raft is one atomic step. A set of members that accept each other's messages, and hold a
//     quorum of the longest log among them, append an entry to that log and copy it.
//   - There is no clock. A candidate may get no answer from a peer, or any answer that the peer has
//     ever had, also from a disk that is lost since.
//   - A crash is a member that takes no steps for a while. All modelled state is durable.
//   - A restore is a bootstrap by a majority. A wiped initial member is restored again.
//
// Old copies of a data directory have a model of their own, for one election (census_test.go). So
// has the first revision of a restored cluster (revisions_test.go). The data of a backup, and
// forced starts, are not modelled. Neither are terms, uncommitted entries, handshakes and
// dismissals, or any code of membership and boot.
package model
