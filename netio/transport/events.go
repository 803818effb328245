package transport

import (
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/node/port"
)

// logState records the last failures logged for a peer, so that each is logged once, not at every
// dial.
type logState struct {
	failures map[string]string // by URL; never iterated
	// url and err describe the last failure since a dial succeeded, if any.
	url string
	err error
	// borrowing is whether messages used an inbound connection at the last event.
	borrowing bool
}

// peerEvent is a line for the server log, and whether the peer's process has exited.
type peerEvent struct {
	level port.Level
	text  string // empty if there is nothing to log
	attrs []any
	gone  bool
}

// emit logs an event, and calls Config.Gone if the peer has exited. p.mu must not be held.
func (p *peer) emit(event peerEvent) {
	if p.ctx.Err() != nil {
		return
	}
	if event.text != "" {
		p.t.log(event.level, event.text, append([]any{"remote-peer-id", p.id}, event.attrs...)...)
	}
	if event.gone && p.t.config.Gone != nil {
		p.t.config.Gone(p.id)
	}
}

// connectedEvent returns the event for a new connection. p.mu must be held.
func (p *peer) connectedEvent(c *connection) peerEvent {
	if c.url != "" && !c.redundant {
		p.logged = logState{}
		return peerEvent{text: "connected to a peer", attrs: []any{"url", c.url}}
	}
	return p.borrowEvent()
}

// dialFailedEvent returns the event for a failed dial. p.mu must be held.
func (p *peer) dialFailedEvent(url string, err error) peerEvent {
	// The peer has an inbound connection here, but it carries no messages to the peer: the outbound
	// connection was cut.
	dropping := p.link.HasInbound() && p.out == nil
	text := fmt.Sprint(withoutSource(err), dropping)
	changed := p.logged.failures[url] != text
	if p.logged.failures == nil || len(p.logged.failures) > 100 {
		p.logged.failures = map[string]string{}
	}
	p.logged.failures[url], p.logged.url, p.logged.err = text, url, err
	event := p.borrowEvent()
	if event.text == "" && changed && !p.logged.borrowing {
		event = peerEvent{level: port.Warn, text: "peer is unreachable", attrs: p.failureAttrs()}
		if dropping {
			event.text = "peer is unreachable, although it can connect to this member; messages to " +
				"it are dropped"
		}
	}
	event.gone = p.link.Gone()
	return event
}

// borrowEvent returns an event if messages have just switched to an inbound connection. p.mu must
// be held.
func (p *peer) borrowEvent() (event peerEvent) {
	if borrowing := p.link.SendsOnInbound(); borrowing != p.logged.borrowing {
		p.logged.borrowing = borrowing
		if borrowing && p.logged.err != nil {
			return peerEvent{level: port.Warn, text: "cannot dial peer; sending messages over its " +
				"inbound connection", attrs: p.failureAttrs()}
		}
	}
	return event
}

func (p *peer) failureAttrs() []any {
	return append(append([]any{"url", p.logged.url}, tls.RejectionFields(p.logged.err)...), "error", p.logged.err)
}

// disconnectedEvent returns the event for a closed connection. p.mu must be held.
func (p *peer) disconnectedEvent(c *connection, cause error) (event peerEvent) {
	switch {
	case c.redundant:
	case c.url != "":
		event = peerEvent{level: port.Warn, text: "lost the connection to a peer", attrs: []any{"error", cause}}
	case !p.link.HasInbound():
		event = peerEvent{text: "inbound peer connection closed", attrs: []any{"reason", cause}}
	}
	p.logged.borrowing = p.link.SendsOnInbound()
	event.gone = p.link.Gone()
	return event
}

// withoutSource returns an error's text without the local address, whose port changes with each
// dial.
func withoutSource(err error) string {
	var op *net.OpError
	if errors.As(err, &op) && op.Source != nil {
		return strings.ReplaceAll(err.Error(), op.Source.String(), "")
	}
	return err.Error()
}
