// Package serve carries every call of the API from its first message to its end. Production and
// the simulator both run it. What a call means is package call's. How its bytes come and go is its
// Link's: gRPC, gzip and JSON differ in nothing else.
//
// A Call is a state machine that never blocks. It runs until it has to wait: for its member, for
// its client, for memory, or for its turn at long work. Whatever ends the wait calls Call.Wake.
// Brief work is done by whoever is at hand (Link.Soon), all other work aside (Host.Aside).
//
// What a call holds has one owner:
//
//   - A place for long work is held only while the call runs. It goes back whenever the call waits.
//   - All else belongs to the call's job, or is memory of the Budget. Call.finish gives it back,
//     however the call ends.
//
// Concurrency: any goroutine may call Wake, End and Ended. All else of a call is done by the one
// goroutine that runs it.
package serve
