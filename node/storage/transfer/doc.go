// Package transfer sends a snapshot from a leader to a follower, in chunks.
//
// A Sender keeps a window of chunks in flight to each follower. A Receiver accepts chunks only in
// order, and acknowledges each with the next sequence number that it expects. After a lost chunk or
// ack, the sender times out and resends from that number (go-back-N). Acks are also the flow
// control: a chunk is acknowledged once the follower's Intake has it. After the last chunk, the
// Intake makes the snapshot durable, and the member is notified (Follower.Arrived).
//
// The state may be on the leader's disk, so a lane reads it ahead of the window, and the follower
// does not wait for it. A read error ends the transfer, and Raft starts another one later.
//
// The first chunk holds the snapshot's Raft message. No other chunk is sent until it is
// acknowledged. So a receiver that gets a later chunk of an unknown stream has lost the beginning,
// and rejects the stream.
//
// The first chunk also states whether the stream is compressed. That is so only if its sender may
// have value files, so the flag also permits the receiver to have them.
//
// From format.StoredValues on, values travel as they are stored. A receiver that cannot use such a
// stream asks for one with complete values.
//
// The member decides when to send a snapshot, and passes it to Raft
// (node/storage/snapshottransfers.go).
//
// The messages, with little-endian numbers:
//
//	chunk  KindChunk | stream uint64 | sequence uint32 | flags uint8 |
//	       length uint32 of the raftpb.Message (first chunk only, else 0) | that message | data
//	ack    KindAck | stream uint64 | next uint32 | state uint8
//
// The flags are 1 for the last chunk, and 2 for the first chunk of a compressed stream. In such a
// stream each chunk's data is an independent Zstandard frame of at most 2 MiB of content, which
// bounds the receiver's memory. Flag 4 marks the first chunk of a stream with stored forms. There
// a chunk's data may also be a zero byte, a CRC-32C and uncompressed content, as on a fast link.
//
// Concurrency: a Sender and a Receiver belong to one member, and are called only on its event loop.
// Disk I/O runs on lanes.
package transfer
