package apiserver

import (
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/apiserver/requestlog"
	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/watch"
)

// loggedTransport adds the request log to an instrumentedTransport. It is a separate type, so that
// a call takes no more memory or time while the log is off.
type loggedTransport struct {
	*instrumentedTransport
	logged *requestlog.Call
}

// Authenticated implements serve.Transport.
func (l *loggedTransport) Authenticated(user string) { l.logged.Authenticated(user) }

// Receive implements serve.Transport.
func (l *loggedTransport) Receive(m proto.Message) (bool, error) {
	ok, err := l.instrumentedTransport.Receive(m)
	if ok {
		l.logged.Received(m, l.RequestBytes())
	}
	return ok, err
}

// Send implements serve.Transport.
func (l *loggedTransport) Send(resp any) error {
	err := l.instrumentedTransport.Send(resp)
	if err != nil {
		return err
	}
	l.logged.Sent(resp, l.ResponseBytes())
	if l.method.kind == unaryKind {
		l.logged.End(nil) // the call has had its effect, even if the client never reads this
	}
	return nil
}

// SendWatchResponses implements serve.Transport.
func (l *loggedTransport) SendWatchResponses(responses []watch.Response) (int, error) {
	taken, err := l.instrumentedTransport.SendWatchResponses(responses)
	if err == nil {
		l.logged.SentWatch(responses[:taken], l.ResponseBytes())
	}
	return taken, err
}

// Finish implements serve.Transport.
func (l *loggedTransport) Finish(err error) {
	l.logged.End(frontend.StatusOf(err))
	l.instrumentedTransport.Finish(err)
}
