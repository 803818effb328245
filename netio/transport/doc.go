// Package transport carries messages between members over TCP. It is the production implementation
// of port.Network.
//
// A member sends over a connection that it has dialed. So each pair of members has two connections,
// and a member receives nothing if its inbound connections are cut. If a member cannot dial a peer,
// it sends over that peer's inbound connection. Package links makes these decisions, and schedules
// the dials; this package owns the sockets. Messages queued for an unreachable peer are dropped,
// which port.Network permits.
//
// Package node is responsible for message contents, retransmission and membership. The caller
// handles incoming messages (Config.Deliver), and provides the TLS credentials.
//
// # Handshake
//
// Both sides first send a links.Handshake, starting with the dialer. Numbers are little-endian:
//
//	0       8         10       12        13      14      15      16        24     32   40       44
//	| magic | version | oldest | verdict | reads | up to | needs | cluster | from | to | origin | crc |
//
// version and oldest are the sender's newest and oldest protocol versions. Both sides use the
// newest common one. Messages and pings may flow both ways on a connection. The response's verdict
// accepts the dialer, or gives the reason for rejecting it. crc is the CRC-32C of all preceding
// bytes.
//
// reads and up to are the oldest and newest format versions (package format) that the sender can
// read. needs is the newest one that it may send. If either side cannot read the version that the
// other needs, neither direction connects, so no member receives data that it cannot read.
//
// origin is port.Formats.Origin.
//
// # Handshake payloads
//
// Three verdicts are followed by payloads, encoded as uint32 length | data:
//
//   - URLsRequested: the listener does not know the dialer, which then sends its peer URLs. So a
//     member that was down while others were added can hear from the new leader.
//   - MemberListRequest: the dialer sent zero member and cluster ids. The listener sends the member list, and
//     closes the connection.
//   - ReplacementRequest: a dialer that has lost its data sends this verdict, and the listener echoes it.
//     The dialer then sends its request, and the listener sends the result.
//
// # Frames
//
// After the handshake, messages are sent in frames; see package frame. Any invalid or corrupt frame
// closes the connection.
//
// # Concurrency
//
// All methods of a Transport are safe for concurrent use, and only Close blocks. Each peer has a
// dialing goroutine and a writing goroutine. Each connection has a reading goroutine, which calls
// Deliver. While Deliver blocks, TCP applies backpressure to the sender. The reader responds to
// pings, unless the writer is using the same connection and does so instead.
package transport
