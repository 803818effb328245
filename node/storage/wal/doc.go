// Package wal is the write-ahead log. It persists a member's Raft log, hard state and snapshot
// marks, and distinguishes a torn write from corruption. The caller interprets the entries, and
// decides when to take a snapshot and to release segments. DESIGN.md gives an overview.
//
// Concurrency: the code is sequential, and blocks on its Disk. It has one caller at a time, except
// for the counters.
//
// # Format
//
// The WAL is a sequence of segments, named wal-<seq as 16 hex digits>.seg (or .log; see rename.go).
// A new segment is preallocated with zeroes under a temporary name, and gets its header. Before it
// is used, it is synced and renamed, and the directory is synced. A segment is a sequence of
// records, each aligned to 8 bytes. All numbers are little-endian:
//
//	 0      4        8       12     13      14    16         24
//	+------+--------+-------+------+-------+-----+----------+---------+---------+
//	| CRC  | length | chain | kind | flags | sub | batch    | payload | zeroes  |
//	+------+--------+-------+------+-------+-----+----------+---------+---------+
//	  u32    u32      u32     u8     u8      u16   u64        length    up to 8n
//
//	CRC     CRC-32C of the segment's seq (u64), the record's offset (u64), and all bytes after
//	        the CRC, including padding. It binds the record to its position, so a copy of WAL
//	        bytes inside an entry is never mistaken for a record.
//	chain   the CRC of the previous record, across segments
//	flags   1: the last record of its batch
//	batch   the batch number, which increases by one over the WAL's whole lifetime
//
//	kind        sub           payload
//	1 header                  "detcdWAL", version u32, flags u32 (1: hard state, 2: snapshot),
//	                          then u64s: cluster, member, seq, incarnation, term, vote, commit,
//	                          last index, last term, snapshot index, snapshot term, file size,
//	                          size of the first batch if it is large (both sizes are 0 in
//	                          detcd 0.1.0); then the conf state. This is the state after all
//	                          earlier segments. Its batch and chain are those of the last
//	                          complete batch before it.
//	2 entry     entry type    index u64, term u64, data
//	3 snapshot  1: log reset  index u64, term u64, conf state
//	4 hardstate zero sectors  term u64, vote u64, commit u64. It ends every batch but that of
//	                          a start. sub counts the 512-byte sectors that the batch fills
//	                          with zeroes. Up to detcd 0.4.0, sub is 0, and an unchanged hard
//	                          state is omitted.
//	5 start                   incarnation u64: a process starts, or continues, with it
//	6 settled
//
// # Torn or corrupt
//
// A batch is one write to one segment, and counts only if it is complete. Batch n+1 is written only
// after the fsync of batch n has returned. So if reading stops at an invalid record before the end
// of the last segment:
//   - If a valid record of a later batch follows, or a segment whose header continues from a later
//     record, the damaged bytes had been synced. They are corrupt, and Open fails.
//   - If a file is shorter than its header states, it was truncated, and is corrupt.
//   - If more bytes after the end are nonzero than one write can leave, they are corrupt. A batch
//     that exceeds a quarter of its segment starts a new segment, whose header records the batch's
//     size and is durable first.
//   - If the WAL ends before the watermark, which is written after the fsync, it is corrupt.
//   - If the batch's hard state is valid, and no more of its sectors are zero than that record
//     counts, the whole batch was written. It is corrupt.
//   - If the hard state is invalid too, etcd's rule applies: the first invalid record is corrupt,
//     unless one of its sectors is zero, or all bytes from some point in it on.
//   - If only the end of the commit index is missing, the CRC identifies it, and it is rewritten.
//   - Otherwise the last batch is torn: its fsync had not returned, so it was never acknowledged.
//     It is zeroed and synced.
//
// A settled record proves that the previous batch was synced. It is the first record of the next
// batch, and carries that batch's number. It has no fsync of its own; if it is lost, nothing else
// is.
//
// # The watermark
//
// A WAL that loses its tail also loses the evidence of that. So a small separate file records how
// far the WAL is durable (see Watermark). It is stored with the snapshots, possibly on another
// disk, so a completely missing WAL is detected too. The watermark is written after each fsync of
// the WAL has returned, and thus never covers data that is not durable. It is synced when the
// member becomes idle, on a new segment or snapshot mark, and otherwise about once a second. It is
// exact after a process exits. After a power loss it may lack the writes since its own fsync.
//
// The settled record gives the same evidence inside the WAL, for a WAL that is read without the
// other disk, such as a moved or copied one.
//
// # Undetected damage
//
//   - Power fails during writes, and the disk also returns zeroes for bytes that were synced within
//     the previous second. The watermark may be older than these bytes, so the WAL equals one with a
//     torn write. Detecting it would need an fsync of the watermark with each write, which doubles
//     the cost even on a healthy disk. A cluster's other members have the entries; a single member
//     loses them.
//   - An attacker writes to the disk, and computes checksums.
//   - Both disks are replaced by older copies from the same moment, which are consistent.
package wal
