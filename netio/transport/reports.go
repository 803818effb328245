package transport

import (
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/node/port"
)

// reports are what was logged last about a peer that can't be reached. So each reason is logged
// once, and not at every attempt.
type reports struct {
	failures map[string]string // by URL; looked up, never ranged
	// url and err are the last failure, nil for none since there was a connection.
	url string
	err error
	// borrows: the log says that messages go over the peer's own connection.
	borrows bool
}

// report is a line for the log, and whether the peer's process has ended.
type report struct {
	level port.Level
	text  string // "": no line
	more  []any
	gone  bool
}

// tell logs a report, and tells the member that the peer's process has ended. p.mu is not held.
func (p *peer) tell(r report) {
	if p.wanted.Err() != nil {
		return
	}
	if r.text != "" {
		p.t.log(r.level, r.text, append([]any{"remote-peer-id", p.id}, r.more...)...)
	}
	if r.gone && p.t.config.Gone != nil {
		p.t.config.Gone(p.id)
	}
}

// joined reports a new connection. p.mu is held.
func (p *peer) joined(c *connection) report {
	if c.url != "" && !c.superfluous {
		p.reports = reports{}
		return report{text: "connected to a peer", more: []any{"url", c.url}}
	}
	return p.detour()
}

// failed reports an attempt to dial. p.mu is held.
func (p *peer) failed(url string, err error) report {
	lost := p.link.Calls() && p.out == nil // the peer's build takes no messages on the connection that it has dialled, or a line is cut
	text := fmt.Sprint(withoutSource(err), lost)
	news := p.reports.failures[url] != text
	if p.reports.failures == nil || len(p.reports.failures) > 100 {
		p.reports.failures = map[string]string{}
	}
	p.reports.failures[url], p.reports.url, p.reports.err = text, url, err
	r := p.detour()
	if r.text == "" && news && !p.reports.borrows {
		r = report{level: port.Warn, text: "peer is unreachable", more: p.reason()}
		if lost {
			r.text = "peer is unreachable, although it can connect to this member; messages to " +
				"it are dropped"
		}
	}
	r.gone = p.link.Gone()
	return r
}

// detour reports that messages begin to go over the peer's own connection. p.mu is held.
func (p *peer) detour() (r report) {
	if borrows := p.link.Borrows(); borrows != p.reports.borrows {
		if p.reports.borrows = borrows; borrows && p.reports.err != nil {
			return report{level: port.Warn, text: "cannot dial peer; sending messages over its " +
				"inbound connection", more: p.reason()}
		}
	}
	return r
}

func (p *peer) reason() []any {
	return append(append([]any{"url", p.reports.url}, tls.Refused(p.reports.err)...), "error", p.reports.err)
}

// lost reports that a connection has ended. p.mu is held.
func (p *peer) lost(c *connection, why error) (r report) {
	switch {
	case c.superfluous:
	case c.url != "":
		r = report{level: port.Warn, text: "lost the connection to a peer", more: []any{"error", why}}
	case !p.link.Calls():
		r = report{text: "inbound peer connection closed", more: []any{"reason", why}}
	}
	p.reports.borrows = p.link.Borrows()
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
