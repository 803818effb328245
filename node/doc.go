// Package node is one member of the cluster. It orders requests with Raft, persists them, applies
// them to the state machine and serves reads.
//
// This package has the event loop and the wiring. The work is done by the layers in its
// subpackages, which DESIGN.md describes. All I/O goes through the interfaces of node/port.
//
// A Member is passive: it does nothing unless a method is called, and no method but Open blocks.
// Calls come one at a time, and a batch of calls that ends with EndTurn is a turn. TryLinearize and
// AcquireView are exempt: any goroutine may call them at any time.
package node
