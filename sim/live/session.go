package live

import (
	"slices"
	"time"

	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/port"
)

// session is the frontend.Transport of a connection. Its methods run in the member's turns.
type session struct {
	*server
	conn   *conn
	front  *frontend.Conn
	batch  frontend.Batch
	wakeAt port.Instant // of the pending timer; 0 if there is none
	// receipts are for the responses in the pending output.
	receipts []Event
}

func (se *server) accept(co *conn) *session {
	config := frontend.Config{Budget: se.api.Budget, Client: co.host.name,
		Config: frontend.Windows(), Find: frontend.Find,
		MaxMessage: frontend.MessageBytes(se.api.Admitter.Limits)}
	config.MinPingInterval = minPing
	s := &session{server: se, conn: co}
	s.front = frontend.NewConn(s, config)
	se.sessions = append(se.sessions, s)
	return s
}

// receive handles the client's bytes, if any, and expired deadlines.
func (s *session) receive(data []byte) {
	s.front.Receive(s.Now(), data, &s.batch)
	for _, stream := range s.batch.Streams {
		s.start(stream)
	}
	wakeAt := s.front.Wake()
	if s.wakeAt != 0 && s.wakeAt <= wakeAt || s.conn.broken {
		return
	}
	s.wakeAt = wakeAt
	s.After(min(wakeAt.Sub(s.Now()), time.Hour), func() {
		if s.wakeAt == wakeAt {
			s.wakeAt = 0
			s.receive(nil)
		}
	})
}

// Flush implements frontend.Transport.
func (s *session) Flush() {
	var data []byte
	for s.front.Pending() > 0 {
		data = append(data, s.front.Output(nil)...)
	}
	if len(data) > 0 || len(s.receipts) > 0 {
		s.conn.toClient(data, s.receipts)
		s.receipts = nil
	}
	s.front.Drained()
	if s.front.Err() != nil {
		s.conn.reset()
	}
}

// close cancels the calls of a connection that is gone.
func (s *session) close() {
	s.sessions = slices.DeleteFunc(s.sessions, func(o *session) bool { return o == s })
	s.front.Close()
	s.Flush()
}
