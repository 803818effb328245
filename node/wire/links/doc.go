// Package links is the connection policy between members. It has no sockets and no clock. The
// networks (netio/transport, and sim/world in the simulator) report events to it, and carry out its
// decisions.
//
//	Link               one peer: which address to dial and when, which connection
//	                   carries messages, and which connections to close
//	Peers              the set of peers, and the verdict on an inbound handshake
//	Handshake          the handshake message, and the dialer's check of the response
//	PendingHandshakes  the limit on inbound connections that have not identified themselves
//
// # Rules
//
// A member sends over the connection that it dialed. So a pair of members has two connections, and
// each direction can fail independently.
//
// If a member cannot connect, it borrows the peer's inbound connection. Firewalls, names, ports and
// certificates often work in one direction only. But an established connection that times out or
// closes counts as a partition, and nothing is borrowed. So a proxy in front of a member's address
// can still isolate it.
//
// New addresses may be announced before the peer listens there, and may be wrong. So an existing
// connection stays in use until the peer responds at a new address.
//
// # Concurrency
//
// No type is safe for concurrent use. Results depend only on the calls made, and on Config.Rand.
package links
