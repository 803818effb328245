// Package backup implements continuous backup: the leader uploads committed entries and periodic
// full backups to a bucket, and prunes old ones. node/backup/archive/DESIGN.md describes the
// design.
//
// The leader records its uploads in the Raft log with notes, and the next leader resumes from them.
// All members use the notes to retain the entries that are not uploaded, and to report their age.
// An audit compares the bucket with that record.
//
// # Invariants
//
// A note covers only entries that can be restored. A gap in the uploaded log is followed by a full
// backup. A cluster on copied disks never writes to the original's series. A leader that finds
// foreign entries in the bucket starts a new series. The bucket never blocks the member: each lane
// has at most one job, and a full backup is aborted if its view pins too much memory. Only a
// graceful stop waits for the bucket, for at most [FlushTimeout].
//
// Package archive defines the objects and their names, package storage retains the WAL, and package
// offline restores.
//
// # Concurrency
//
// All methods of [Uploader] run on the event loop. The bucket is accessed only on the lanes of
// [Config]. The event loop and a lane share the view of a full backup under an atomic flag.
package backup
