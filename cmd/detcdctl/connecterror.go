package main

import (
	"strings"

	"google.golang.org/grpc/status"
)

// brokenConnection says whether an error is one of the connection, and what went wrong. gRPC puts
// its own words around that; they are left out.
func brokenConnection(err error) (why string, broken bool) {
	why = status.Convert(err).Message()
	if _, after, found := strings.Cut(why, "latest balancer error: "); found {
		why = after
	} else if !strings.HasPrefix(why, "connection error: ") {
		return "", false
	}
	why = strings.Trim(strings.TrimPrefix(why, "connection error: desc = "), `"`)
	why = strings.TrimPrefix(why, "transport: ")
	why = strings.TrimPrefix(why, "Error while dialing: ")
	why = strings.TrimPrefix(why, "authentication handshake failed: ")
	return strings.ReplaceAll(why, `\"`, `"`), true
}

// lostConnection says whether a connection has ended during a call.
func lostConnection(err error) bool {
	return strings.Contains(status.Convert(err).Message(), "error reading from server")
}
