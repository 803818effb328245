// Package peer handles a member's dealings with the other members, around the Raft protocol.
//
// [Inbox] checks each incoming Raft message before Raft is stepped with it, and [Outbox]
// merges outgoing ones. [Formats] tracks the format versions that the peers support, and upgrades
// the cluster's. [Failover] starts an election soon after the leader's process exits, and [Census]
// delays one that could lose writes. [CommitHints] spreads committed membership changes while there
// is no leader. [LeaderTransfers] and [LeaderWait] serve the calls that wait for a leader, and
// [Heartbeats] counts late heartbeats.
//
// # Invariants
//
//   - A message that proves the loss of acknowledged entries never reaches Raft. The member halts.
//   - A member that has a history never moves to the terms of another history.
//   - The network is told of a format upgrade before the upgrade is proposed, and as soon as it is
//     in the log. So no member is sent data that it cannot read.
//   - The outbox only delays messages, briefly, or omits one that a later one implies.
//   - Safety does not depend on a report that a peer has exited. A false report costs at most an
//     election.
//
// Connections, handshakes and delivery are left to port.Network. Package node routes messages by
// their kind, and encodes Raft's own. Package storage transfers snapshots, and package request
// forwards proposals.
//
// # Concurrency
//
// All methods must be called from the member's event loop. None of them blocks.
package peer
