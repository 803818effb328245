// Package http2 implements the server side of an HTTP/2 connection (RFC 9113) as a passive state
// machine. It turns bytes and time into events, and responses into bytes. It has no socket,
// goroutine, clock or lock, so it can be fuzzed, replayed and simulated. The caller, or owner,
// provides TLS and interprets requests as gRPC or plain HTTP.
//
// # Input
//
// Conn.Receive takes the bytes of one read, split at any point, and returns all resulting events:
// requests, body chunks, trailers, resets and the end of the connection. Calls that arrive together
// can thus be processed together. Nothing is copied: body chunks alias the caller's buffer, and
// events are stored in the caller's Batch. Receive also advances the time, and Wake returns the
// deadline for the next call.
//
// A client may send as much as its flow-control windows allow. Consumed replenishes them.
//
// # Output
//
// Headers, Data and Reset respond to a request. They never block. They append frames to a buffer,
// which Output gives to the writer in exchange for an empty one. A busy connection therefore
// allocates nothing, and an idle one needs no buffer. Config.Grower lets connections share large
// buffers.
//
// If the client's window is too small or the writer is behind, Data copies its bytes to a queue and
// returns false. The caller should then wait until Writable returns the stream. An owner avoids the
// queue by sending at most SendWindow bytes and then calling Await. Such streams are served
// round-robin. A response is never reset for waiting.
//
// # Every request is ended once
//
// A request keeps its slot until the owner ends it, by completing the response or by Reset. This
// also holds after a client's reset: the owner stops its work, and then calls Reset. Responses to
// such a request are dropped. Up to 50,000 such requests do not count toward Config.MaxStreams, so
// slow cancellation does not cause new requests to be refused.
//
// # Protection against hostile clients
//
//   - Memory: Config limits header lists, unread output, queued data and streams. The windows limit
//     unconsumed data.
//   - CPU: overhead frames (pings, settings, priorities, empty frames, refused streams) are
//     rate-limited, with credit for requests and responses. See Conn.charge.
//   - Amplification: a small frame cannot force a scan of all streams, as the send queues hold only
//     streams with an open window.
//
// Package netio/apiserver attaches connections to sockets, and has the tests with real
// clients.
//
// A Conn is not safe for concurrent use. Its owner holds a lock during each call, but not while it
// handles the events.
package http2
