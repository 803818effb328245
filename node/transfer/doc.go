// Package transfer brings a snapshot from a leader to a follower, in chunks.
//
// A Sender keeps a few chunks under way to each follower. A Receiver takes the chunks in order
// only, and answers each with the number of the next one that it wants; a lost chunk, or a lost
// answer, makes the sender go back to that number when nothing moves (go-back-N). The answers are
// the flow control, too: a chunk is answered when the follower's Intake has it. When all chunks are
// there, that makes the snapshot durable, and the member hears of it (Follower.Arrived).
//
// The state may lie on the leader's disk, so it is read in a lane, and ahead of the chunks under
// way: the follower does not wait for it. Where it can't be read the transfer ends, and raft begins
// another one later.
//
// The first chunk travels alone. It holds the raft message that the snapshot belongs to, and no second chunk leaves before it is answered.
// So a receiver that gets a later chunk of a stream that it does not know has lost the beginning, and refuses the stream.
//
// The first chunk also says whether the stream is compressed. Every build that knows
// format.ValueFiles reads that. A stream is compressed only where its sender may have files of
// values. So the flag tells the receiver that it may have them, too.
//
// What raft makes of a snapshot, and when one is sent, is left to the member (node/internal/storage/transfers.go).
//
// The messages, numbers little-endian:
//
//	chunk  KindChunk | stream uint64 | sequence uint32 | flags uint8 | length uint32 of the raftpb.Message (first chunk only, else 0) | that message | data
//	ack    KindAck | stream uint64 | next uint32 | state uint8
//
// The flags are 1 for the last chunk, and 2 for the first one of a compressed stream. There the data
// of each chunk is a Zstandard frame by itself. It stands for 2 MiB of the state at most, so that a
// receiver knows how much memory a chunk can take.
//
// Concurrency: a Sender and a Receiver belong to one member, and are called in its turns only. Disks are touched in lanes.
package transfer
