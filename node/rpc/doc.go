// Package rpc is the server's side of gRPC over a connection of package http2, and as passive as
// that: bytes and time in, events out; answers in, bytes out. It cuts messages out of the bodies of
// requests, knows their deadlines, and writes headers, messages and status as every gRPC client
// reads them. What a method does is for its owner to know. So the simulator's clients talk through
// the same code as real ones.
//
// A request of a method with one message is told of once, when all of it is there (Call). What is
// wrong with it before that is answered here. A request whose client sends as many messages as it
// likes is told of at once (Opened), and then each message. Requests that are no gRPC are passed on as
// they come (Plain), if Config.Plain says so.
//
// The owner ends each request that it has been told of once, by Reply, Finish or Drop, also after
// Aborted and Late; a Plain one also by http2.Conn's methods. Then it forgets the Request, as a later
// one may have the same memory.
//
// Concurrency: as http2.Conn.
package rpc
