// Package rpc implements the server side of gRPC on an http2.Conn, and is equally passive. It
// splits request bodies into messages, tracks deadlines, and writes headers, messages and statuses.
// The caller, or owner, implements the methods. Simulated and real clients thus use the same code.
//
// A request to a method without client streaming is delivered once, when it is complete (Call).
// This package responds to earlier errors itself. A client-streaming request is delivered at once
// (Opened), followed by each message. Other HTTP requests are passed through (Plain) if
// Config.Plain is set.
//
// The owner must end each delivered request exactly once, with Reply, Finish or Drop, even after
// Aborted or Late. For a Plain request it may also use the methods of http2.Conn. It must not use
// the Request afterwards, as the memory is reused.
//
// A Conn is not safe for concurrent use.
package rpc
