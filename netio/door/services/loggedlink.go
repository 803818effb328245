package services

import (
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/internal/requestlog"
	"github.com/detcd/detcd/node/frontend"
	"github.com/detcd/detcd/node/watch"
)

// loggedLink adds the request log to a link. It is a separate type, so that a call takes no more
// memory or time while the log is off.
type loggedLink struct {
	*link
	logged *requestlog.Call
}

// Authenticated implements call.UserObserver.
func (l *loggedLink) Authenticated(user string) { l.logged.Authenticated(user) }

// Receive implements serve.Link.
func (l *loggedLink) Receive(m proto.Message) (bool, error) {
	ok, err := l.link.Receive(m)
	if ok {
		l.logged.Received(m, l.RequestBytes())
	}
	return ok, err
}

// Send implements serve.Link.
func (l *loggedLink) Send(resp any) error {
	err := l.link.Send(resp)
	if err != nil {
		return err
	}
	l.logged.Sent(resp, l.ResponseBytes())
	if l.method.kind == unaryKind {
		l.logged.End(nil) // the call has had its effect, even if the client never reads this
	}
	return nil
}

// Tell implements serve.Link.
func (l *loggedLink) Tell(responses []watch.Response) (int, error) {
	taken, err := l.link.Tell(responses)
	if err == nil {
		l.logged.SentWatch(responses[:taken], l.ResponseBytes())
	}
	return taken, err
}

// Finish implements serve.Link.
func (l *loggedLink) Finish(err error) {
	l.logged.End(frontend.StatusOf(err))
	l.link.Finish(err)
}
