package server

import (
	"fmt"
	"net"
	"strings"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/door"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/ui"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
)

// sayPage logs where a browser finds the page, if it is served.
func (s *Server) sayPage() {
	if !s.config.UI || !s.config.Gateway {
		return
	}
	for i := range s.listeners {
		l := &s.listeners[i]
		at, isTCP := l.Addr().(*net.TCPAddr)
		if !isTCP || l.traffic != door.All && l.traffic != door.HTTP {
			continue
		}
		page := l.url() + ui.Path
		if at.IP.IsUnspecified() { // no browser opens that
			page = strings.Replace(page, at.String(), fmt.Sprint("localhost:", at.Port), 1)
		}
		s.log.Info("serving web UI", zap.String("url", page))
	}
}

// memberLog is the logger of the member itself. A new cluster begins with the oldest format version
// and raises it at once. The lines about that are meant for upgrades. After a first start they
// would alarm a person, and hide that the member is ready; so there they are lines for debugging.
type memberLog struct {
	port.Logger
	// hidesRaise is set at a first start, until the version was raised.
	hidesRaise atomic.Bool
}

// newMemberLog returns the member's logger, and what to call once the member is open. Programs get
// all lines as they are.
func newMemberLog(log *zap.Logger) (_ port.Logger, opened func(node.Status)) {
	if !logging.ForPerson(log) {
		return logging.NewPort(log), func(node.Status) {}
	}
	l := &memberLog{Logger: logging.NewPort(log.WithOptions(zap.AddCallerSkip(1)))}
	return l, func(s node.Status) { l.hidesRaise.Store(s.Term <= 1) } // it has seen no election
}

// Log implements port.Logger.
func (l *memberLog) Log(level port.Level, msg string, kv ...any) {
	if level == port.Info && l.hidesRaise.Load() && strings.Contains(msg, "format version") {
		level = port.Debug
		l.hidesRaise.Store(!strings.Contains(msg, "was raised"))
	}
	l.Logger.Log(level, msg, kv...)
}
