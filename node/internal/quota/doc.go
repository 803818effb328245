// Package quota keeps a member's data within its memory and disk space. It has three background
// tasks:
//
//   - SpaceMonitor measures memory and disks, and raises the NOSPACE alarm before they run out.
//   - AlarmClearer clears that alarm once there is space again.
//   - AutoCompactor compacts the history on etcd's schedule.
//
// # Invariants
//
//   - The tasks change replicated state only by proposals, and each has at most one in flight.
//   - A member that monitors its space counts as low on space until the first measurement. So it
//     does not clear its alarm merely because it has restarted.
//   - An alarm that names no member was raised by an operator, and is never cleared automatically.
//
// # Left to other packages
//
// Packages space and diskspace compute whether memory and disk space are low. Package call enforces
// the storage quota, and the state machine rejects writes under the alarm. Package storage deletes
// files to free space.
//
// # Concurrency
//
// All methods must be called from the event loop. Disks are measured on SpacePorts.Lane.
package quota
