// Package space holds all of a member's rules about free memory and disk space. A member needs
// memory to reload its state at the next start (Limit), and disk space for the next snapshot and
// the WAL (Disks). Callers measure and act; the functions here decide what may be written, and how
// much must be deleted. They are pure, so any goroutine may call them. All sizes are in bytes.
// Unknown free space counts as enough: a write that does not fit still fails with port.ErrNoSpace.
//
// The rest of this comment is about disks.
//
// # Priority
//
// From highest to lowest:
//
//  1. The WAL. A failed WAL write halts the member.
//  2. The next snapshot. Only a snapshot lets the member delete WAL and referenced value files.
//  3. Copies of live values, which let the member delete value files that are mostly garbage.
//  4. Retained history: old snapshots, and the WAL after the oldest of them.
//  5. The WAL that is kept for followers and backups.
//
// Classes 2 and 3 are not written if they would take the space of a higher class. Classes 4 and 5
// are reclaimable: they are deleted, oldest first, when space is needed. They share segments, so
// deleting WAL also shortens the history. The WAL itself can reclaim only segments. Copies reclaim
// nothing themselves, but request a snapshot, which does.
//
// New values and a snapshot from the leader are not limited here. They are written until the disk
// is full, and retried later.
//
// # Margins
//
// The WAL:
//
//   - Before a new segment, 1.5 segments are reclaimed, so that the segment does not leave the disk
//     full (FreeForSegment). If less is free, that segment takes 1/4 of it (SparingSegment).
//   - If a segment does not fit, segments shrink to 1/4 of the largest file that does, because the
//     next segment and a snapshot need space too (ShrunkSegment). They keep at least 1/64 of the
//     configured size, which bounds the number of files and rotations (MinSegment).
//   - While segments are shrunk, a snapshot is due after 2 of them, so that the WAL stays within a
//     few (SnapshotInterval).
//
// The next snapshot:
//
//   - It does not begin unless 1/2 of its expected size is free. The estimate may be too high, so
//     only hopeless attempts are skipped (Sizes.CanBeginSnapshot).
//   - It leaves 1/4 of a segment to the WAL, which can continue in a smaller segment. It leaves at
//     most 1/2 of the free space, because a small snapshot may be enough to free more (Guard).
//   - It measures the disks every 4 MiB, or more often if the WAL's reserve is smaller, so that it
//     cannot take more than that reserve unnoticed (Guard.Interval).
//
// Copies:
//
//   - A file that the latest snapshot references is deleted only after the next one. So its copy
//     leaves the space for the largest possible snapshot, and for the WAL's reserve. If a snapshot
//     would already free files, the copy also leaves the target below: the snapshot is the cheaper
//     way to free space. Any other file is deleted right after the copy, which needs no margin
//     (PlanCopies).
//
// Reclaimable data:
//
//   - The target is the largest possible snapshot, so that the space which the alarm counts as free
//     is really freed. It is at least 1.25 times the latest snapshot, as the state may grow before
//     the next check. It includes 2 segments for the WAL until the next snapshot is recorded
//     (Sizes.Target). It is reclaimed before and after each snapshot, and while the member is low
//     on space.
//   - The size of a snapshot from the leader is unknown until it has arrived. If one does not fit,
//     the next attempt gets 2 times the free space, in addition to the target. So few attempts are
//     needed, and little more is deleted than necessary (IngestRetry).
//
// The NOSPACE alarm:
//
//   - It is raised while the largest possible snapshot, 1/2 of a segment and the alarm's reserve
//     still fit. On a small disk, 1 shrunk segment will do. Reclaimable data counts as free, except
//     for 2 segments: those at both ends of the WAL that a restart needs are only partly used, and
//     cannot be deleted (Disks.Shortage).
//   - Its reserve is how much may be stored under the alarm, so that clients can clean up. It is
//     1/32 of the member's space, and at most 64 MiB. It counts once for the snapshot and once for
//     the WAL (Disks.Reserve).
//   - It is cleared only when 1/16 more than needed is free, so that it does not flap (Lacks).
//
// A member that is low on space, but needs no alarm:
//
//   - It goes on until less than that 1/2 segment is free or reclaimable. That covers the writes
//     between two checks, and a small snapshot from the leader (Disks.Exhausted).
//   - Between two measurements, a catch-up takes at most 1/4 of the free space, or it would fill
//     the disk unnoticed. Each entry may be written twice: also to a value file (Disks.Intake).
//
// # One disk or two
//
// Disks.SeparateWAL is the only statement of whether the WAL has a disk of its own, and only the
// alarm needs it, to add up needs and reclaimable data. It is never inferred: two measurements of
// one disk can differ widely while a large file is being deleted.
//
// All other rules hold for both layouts. A snapshot is abandoned only if both disks are below the
// WAL's reserve, and copies are planned by that same rule. So the WAL is protected even if a member
// has no space monitor, or if its WAL directory turns out to be on the data disk. Likewise, old
// segments are deleted for a snapshot only if both disks are below the target (WALTarget). The
// price is that two separate disks are treated as one while both are nearly full.
package space
