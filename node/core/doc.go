// Package core holds the definitions that a member's components share: the configuration, the Env,
// common errors, and the interfaces through which components are driven (Task), propose (Proposer)
// and are observed (Observer). Machine and Raft are read-only wrappers.
//
// Invariants:
//   - An Env gives read-only access to Raft and the state machine. A component that changes one of
//     them also holds a RawNode, a state.Machine, or a function for the one call that it needs.
//   - Only the Owner changes the term, leader, role and ConfState of an Env.
//   - Env.Now is constant within a turn of the event loop.
//   - A halted member stays halted: Env.Err never returns to nil.
//
// The package does not know the components, and carries no messages between them. Package node
// builds them, and decides the order in which they run.
//
// An Env, its Owner and a RawNode must be used only on the event loop.
package core
