// Package serve executes every API call from its first message to its end, in production and in the
// simulator. Package call defines a call's semantics. Its Transport moves the bytes, and is the
// only difference between gRPC, gzip and JSON.
//
// A Call is a state machine that never blocks. It runs until it must wait for its member, its
// client, memory or a permit. The event that ends the wait calls Call.Wake. Brief work runs inline
// (Transport.Schedule), and all other work is offloaded to a goroutine (Host.Offload).
//
// Each resource of a call has one owner:
//
//   - A permit is held only while the call runs, and is released whenever it waits.
//   - Everything else belongs to the call's job, or is memory of the Budget. Call.finish releases
//     it, however the call ends.
//
// Concurrency: any goroutine may call Wake, End and Ended. Everything else belongs to the call's
// runner, the one goroutine that currently runs it.
package serve
