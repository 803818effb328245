// Package wire defines the kinds of messages that members exchange, and encodes Raft's messages.
//
// A message starts with one byte, its kind. Integers are little-endian.
//
//	KindRaft              a raftpb.Message, with a health report in some heartbeats: see AddReport
//	KindForward           a logentry.Proposal
//	KindForwardIn         term uint64 | a logentry.Proposal
//	KindChunk             see package transfer
//	KindChunkAck          see package transfer
//	KindLease             term uint64 | incarnation uint64 | sequence uint64 | floor uint64 |
//	                      for each operation: op uint8 | lease uint64
//	KindLeaseResp         incarnation uint64 | sequence uint64 |
//	                      for each result: found uint8 | granted uint64 | remaining uint64
//	KindProbe             life uint64 | from data format 13: disk uint64 | base uint64
//	KindProbeResp         life uint64 | flags uint8 (1: the prober is known, 2: bootstrapped) |
//	                      term uint64 | index of admission uint64 | from data format 13: see
//	                      membership.ProbeResp
//	KindLearnerCheck      incarnation uint64 | number uint64 | member uint64
//	KindLearnerCheckResp  incarnation uint64 | number uint64 | ready uint8
//	KindCommitHint        index uint64 | term uint64 | sender's term uint64
//	KindHash              op uint8 | index uint64 | hash uint64
//	KindValue             op uint8 | revision uint64 | sub-revision uint64 | key length uint64 |
//	                      key | key-value
//	KindSeries            0 for a request or 1 for a grant | name of the backup series
//	KindLastRun           term uint64 | incarnation uint64
//	KindAhead             term uint64 | last index uint64
//	KindPing              a health report: see package health
//	KindCensus            run uint64
//	KindCensusResp        run uint64 | term uint64 | last entry | a committed entry, or zero;
//	                      each as index uint64 | term uint64
//
// A message also carries its history: see Seal.
//
// Invariants:
//   - A kind keeps its number, since members of different builds share a cluster.
//   - EncodeRaft and DecodeRaft agree with the protobuf library, byte for byte.
//
// The other kinds are encoded by the package that sends them. Package node routes received messages
// by their kind.
//
// The package has no state, so any goroutine may call its functions.
package wire
