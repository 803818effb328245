// Package health decides whether a member can serve clients, and whether it should lead.
// node/DESIGN.md lists the rules.
//
// Members add a report to one heartbeat per tick, and to its response. A report echoes the
// receiver's last timestamp, so it proves a round trip without a message of its own.
//
// Three tasks measure and act. The decisions see no Env, and testdata has a script for each rule:
//
//	Monitor        verdictState      the member's Verdict
//	               catchUpReads      whether its reads keep a follower from catching up
//	               quorumSpace       whether a quorum goes on without a full member
//	Handover       leadershipPolicy  whether a leader transfers its role, or steps down
//	ElectionTimer  electionBackoff   how much time a slow election gets
//
// Invariants:
//   - A verdict affects availability only. No write or read is correct because of it.
//   - A member compares only timestamps of its own clock.
//   - Each action needs evidence of a better member. Only a member without a leader cannot have
//     any, and assumes one.
//
// Concurrency: none. All methods run on the event loop.
package health
