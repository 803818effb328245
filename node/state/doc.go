// Package state holds a member's state machine, and publishes immutable views of it to readers and
// watchers.
//
// Invariants:
//   - A view becomes readable before the watch registry learns of its events. A watcher that takes
//     its marks first and a view second therefore finds every marked event in that view.
//   - The registry sees all applied events before a compaction can remove them.
//   - No view is published while the outcome of an applied entry is undecided.
//   - TryLinearize succeeds only on a leader that is the only member, and that has applied an entry
//     of its term.
//
// The package does not apply entries. A component that changes the Machine calls Views.Invalidate,
// and the event loop calls Views.Publish before it responds to clients.
//
// Views must be used on the event loop. TryLinearize and AcquireView are exempt: any goroutine may
// call them after the first Publish.
package state
