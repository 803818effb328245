// Package transport carries messages between members over TCP: the network port of the real world.
//
// A member's messages travel on a connection that it has dialled. So each pair of members has two
// connections, and a member hears nothing when the connections to it are cut. Where a member can't
// dial another one, its messages go over the connection that the other one has dialled. Package
// links decides that, and when to dial whom; this package has the sockets, and does as it is told.
// What is queued for a peer that can't be reached is dropped: by the port's contract, a message may
// be lost.
//
// What messages mean, how lost ones are repeated and who the members are is node's business. What to do with a message that arrives
// (Config.Deliver), and where keys and certificates come from, is the caller's.
//
// # Greeting
//
// Both sides say who they are before anything else, the dialler first; numbers are little-endian:
//
//	0        8         10       12        13      14      15      16        24     32   40       44
//	| magic  | version | oldest | verdict | reads | up to | needs | cluster | from | to | origin | crc |
//
// version and oldest are the newest and the oldest version of this protocol that the sender speaks. Both sides then use the newest version that
// both speak. From version 3 on, messages and pings may go both ways on a connection. Before that, the one who was dialled sends nothing but answers to pings. The verdict in the
// answer says whether the dialler is let in, or why not. The crc is a CRC-32C of all bytes before it.
//
// reads and up to are the oldest and the newest of the cluster's format versions (package format) that the sender reads, and needs is the newest that
// what it sends may have. All three are zero in detcd 0.1.0, which reads version 1, and which does not look there in what it is sent. Where one side
// does not read what the other needs there is no connection, in either direction: so nobody is sent what it can't read.
//
// origin is port.Formats.Origin. Earlier builds send zero, and ignore it.
//
// # Cards
//
// Where a greeting is not enough, a card follows: uint32 length | text. A member that does not know the dialler answers WhereAreYou, and the dialler's card says where it
// can be reached. So a member that was away while others were added hears the new leader. Who asks about the cluster greets with zeros for itself and the
// cluster. The answer is AboutUs, and a card that lists the members; then the connection ends. A member whose data is lost greets with the verdict ReplaceMe. It is answered with the
// same, sends a card with its wish, and gets one that says what came of it.
//
// # Frames
//
// After the greetings, messages travel in frames: see package frame. A frame that is wrong in any way, such as one that was damaged on its way, ends the
// connection.
//
// # Concurrency
//
// All methods of a Transport may be called by any goroutine, and none but Close blocks. Each peer
// has a goroutine that dials, and one that writes. Each connection has one that reads and calls
// Deliver. While Deliver blocks, TCP slows the sender down. A ping is answered by who reads, or,
// where messages go over the same connection, by who writes.
package transport
