// Package quota keeps a member's data within its memory and disk space.
//
//   - SpaceMonitor measures both. levels.go gives each a level, and the table in policy.go maps the
//     levels to the NOSPACE alarm, the intake of entries and serving.
//   - AlarmClearer clears that alarm once there is space again, as clearing.go decides.
//   - AutoCompactor compacts the history on etcd's schedule.
//
// pinnedviews.go ends the readers that keep too many compacted versions, and defers the alarm
// meanwhile. The decisions see no Env, and testdata has a script for each.
//
// # Invariants
//
//   - The tasks change replicated state only by proposals, and each has at most one in flight.
//   - A member that monitors its space keeps its alarm until it has measured a recent state. So it
//     does not clear it merely because it has restarted.
//   - An alarm that names no member was raised by an operator, and is never cleared automatically.
//
// # Left to other packages
//
// Package space has the thresholds. Package call enforces the storage quota, and
// the state machine rejects writes under the alarm. Package storage deletes files to free space.
//
// # Concurrency
//
// All methods must be called from the event loop. Disks are measured on SpacePorts.Lane.
package quota
