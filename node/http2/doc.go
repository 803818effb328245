// Package http2 is the server's side of an HTTP/2 connection (RFC 9113) as a passive object: bytes
// and time in, events out; answers in, bytes out. It has no socket, goroutine, clock or lock, so it
// can be fuzzed, replayed and simulated. TLS lies below it. What a request means (gRPC, plain HTTP)
// is for its owner to know.
//
// # In
//
// Conn.Receive takes what one read has brought, cut anywhere, and returns all that has come of it:
// requests with their headers, pieces of their bodies, trailers, resets, and the connection's end.
// So calls that came together can go on together. Nothing is copied: the bytes of a body lie in the
// caller's buffer, and the events in a Batch that the caller can use for any connection. The same
// method is told the time; Wake says when at the latest.
//
// A client may send as much as its windows allow. Consumed opens them again.
//
// # Out
//
// Headers, Data and Reset answer a request. They never block, and they send nothing: they write
// frames into a buffer, which Output hands to the writer in exchange for an empty one. So a
// connection that works allocates nothing, and one that is idle need not hold a buffer. With
// Config.Grower, many connections can share the large ones.
//
// Data waits within the connection where the client's window is too small for it, or the writer is
// behind. Data says so. Its caller then writes no more until Writable names the stream. An owner
// that sends no more than Room allows, and then calls Await, has nothing copied. Such owners take
// turns. No answer is ever reset for waiting.
//
// # Every request is ended once
//
// A request keeps its slot until the owner has ended it: by an answer that ends, or by Reset. This
// also holds for a request that the client has reset: the owner stops the work, and then says
// Reset. Answers to such a request are dropped. It does not count for Config.MaxStreams, so it
// keeps no new one out, unless there are more than 50,000 of its kind.
//
// # What a hostile client can't do
//
//   - make the connection keep much: header lists, unread output, data without a window and the
//     number of streams have bounds in Config. Data that is not consumed is bounded by the windows
//   - make it work for nothing: frames that ask for nothing (pings, settings, priorities, empty
//     frames, streams that are refused) are counted, and requests and answers make up for them.
//     See Conn.charge
//   - make it walk over all streams for a frame of a few bytes: only streams that can send now are
//     in the queue of those that wait
//
// Package netio/door/rpcserver joins connections to sockets. The tests with real clients are there.
//
// Concurrency: a Conn is for one caller at a time. Its owner holds a lock over each call, but not
// while it deals with the events.
package http2
