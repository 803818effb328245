// Package watch delivers events to watchers in order, exactly once and without gaps.
//
// A watcher is a key range and a cursor in the state machine's event log. It has no event queue:
// its pending events are those in the log from its cursor on. A slow watcher therefore does not
// affect others. If a compaction passes its cursor, it is cancelled with the compacted revision, as
// in etcd. DESIGN.md describes the components (Registry, WatchedRange, Stream, cohort) and the path
// of an event.
//
// Package netio/apiserver handles connections, headers and authorization, and decides when a
// stream ends. Package statemachine defines events and their retention.
//
// No event is missed, because of a fixed order. The member first publishes a view, and then calls
// Registry.Publish. A stream first takes the marks, and then acquires a view. That view thus
// contains every marked event. No event is sent twice, however often its range is marked, because
// each watcher tracks its next revision.
//
// Concurrency: a Registry is used only on its member's event loop. A Stream has one caller at a
// time, on any goroutine. They share only the atomic fields of an WatchedRange.
package watch
