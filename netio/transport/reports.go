package transport

import (
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/node/port"
)

// logState are what was logged last about a peer that can't be reached. So each reason is logged
// once, and not at every attempt.
type logState struct {
	failures map[string]string // by URL; looked up, never ranged
	// url and err are the last failure, nil for none since there was a connection.
	url string
	err error
	// borrowing: the log says that messages go over the peer's own connection.
	borrowing bool
}

// peerEvent is a line for the log, and whether the peer's process has ended.
type peerEvent struct {
	level port.Level
	text  string // "": no line
	attrs []any
	gone  bool
}

// emit logs a report, and tells the member that the peer's process has ended. p.mu is not held.
func (p *peer) emit(r peerEvent) {
	if p.ctx.Err() != nil {
		return
	}
	if r.text != "" {
		p.t.log(r.level, r.text, append([]any{"remote-peer-id", p.id}, r.attrs...)...)
	}
	if r.gone && p.t.config.Gone != nil {
		p.t.config.Gone(p.id)
	}
}

// connectedEvent reports a new connection. p.mu is held.
func (p *peer) connectedEvent(c *connection) peerEvent {
	if c.url != "" && !c.redundant {
		p.logged = logState{}
		return peerEvent{text: "connected to a peer", attrs: []any{"url", c.url}}
	}
	return p.borrowEvent()
}

// dialFailedEvent reports an attempt to dial. p.mu is held.
func (p *peer) dialFailedEvent(url string, err error) peerEvent {
	dropping := p.link.Calls() && p.out == nil // the peer's build takes no messages on the connection that it has dialled, or a line is cut
	text := fmt.Sprint(withoutSource(err), dropping)
	changed := p.logged.failures[url] != text
	if p.logged.failures == nil || len(p.logged.failures) > 100 {
		p.logged.failures = map[string]string{}
	}
	p.logged.failures[url], p.logged.url, p.logged.err = text, url, err
	r := p.borrowEvent()
	if r.text == "" && changed && !p.logged.borrowing {
		r = peerEvent{level: port.Warn, text: "peer is unreachable", attrs: p.failureAttrs()}
		if dropping {
			r.text = "peer is unreachable, although it can connect to this member; messages to " +
				"it are dropped"
		}
	}
	r.gone = p.link.Gone()
	return r
}

// borrowEvent reports that messages begin to go over the peer's own connection. p.mu is held.
func (p *peer) borrowEvent() (r peerEvent) {
	if borrowing := p.link.Borrows(); borrowing != p.logged.borrowing {
		if p.logged.borrowing = borrowing; borrowing && p.logged.err != nil {
			return peerEvent{level: port.Warn, text: "cannot dial peer; sending messages over its " +
				"inbound connection", attrs: p.failureAttrs()}
		}
	}
	return r
}

func (p *peer) failureAttrs() []any {
	return append(append([]any{"url", p.logged.url}, tls.Refused(p.logged.err)...), "error", p.logged.err)
}

// disconnectedEvent reports that a connection has ended. p.mu is held.
func (p *peer) disconnectedEvent(c *connection, cause error) (r peerEvent) {
	switch {
	case c.redundant:
	case c.url != "":
		r = peerEvent{level: port.Warn, text: "lost the connection to a peer", attrs: []any{"error", cause}}
	case !p.link.Calls():
		r = peerEvent{text: "inbound peer connection closed", attrs: []any{"reason", cause}}
	}
	p.logged.borrowing = p.link.Borrows()
	r.gone = p.link.Gone()
	return r
}

// withoutSource is an error's text without the port that the attempt came from. That is another one
// each time.
func withoutSource(err error) string {
	var op *net.OpError
	if errors.As(err, &op) && op.Source != nil {
		return strings.ReplaceAll(err.Error(), op.Source.String(), "")
	}
	return err.Error()
}
