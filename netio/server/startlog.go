package server

import (
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/detcd/detcd/internal/build"
	"github.com/detcd/detcd/netio/apiserver"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/ui"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/format"
)

// logVersion logs the data format, which decides whether a rollback is possible. It is known only
// once the member has replayed its WAL.
func (s *instance) logVersion() {
	s.log.Info("member version", zap.String("detcd-version", build.Version),
		zap.Int("data-format", int(s.driver.Status().Format)),
		zap.Int("newest-data-format", int(format.Newest)))
}

// logWebUI logs the URLs of the web UI, if it is enabled.
func (s *instance) logWebUI() {
	if !s.config.UI || !s.config.Gateway {
		return
	}
	for i := range s.listeners {
		l := &s.listeners[i]
		addr, isTCP := l.Addr().(*net.TCPAddr)
		if !isTCP || l.traffic != apiserver.All && l.traffic != apiserver.HTTP {
			continue
		}
		uiURL := l.url() + ui.Path
		if addr.IP.IsUnspecified() { // browsers cannot open this address
			uiURL = strings.Replace(uiURL, addr.String(), fmt.Sprint("localhost:", addr.Port), 1)
		}
		s.log.Info("serving web UI", zap.String("url", uiURL))
	}
}

// memberLog is the member's logger. A new cluster starts at an old format version and upgrades at
// once. At a first start, the lines about that would alarm the user and hide the ready message, so
// memberLog lowers them to debug level.
type memberLog struct {
	port.Logger
	// hideUpgrade is set at a first start. It counts until firstStartTime after the first such
	// line.
	hideUpgrade atomic.Bool
}

// firstStartTime separates a new cluster's format upgrades from one that an operator causes later.
const firstStartTime = 5 * time.Second

// newMemberLog returns the member's logger, and a function to call once the member is open. Only
// the terminal format hides lines.
func newMemberLog(log *zap.Logger) (_ port.Logger, opened func(node.Status)) {
	if !logging.IsTerminalFormat(log) {
		return logging.NewPort(log), func(node.Status) {}
	}
	l := &memberLog{Logger: logging.NewPort(log.WithOptions(zap.AddCallerSkip(1)))}
	return l, func(s node.Status) { l.hideUpgrade.Store(s.Term <= 1) } // it has seen no election
}

// Log implements port.Logger.
func (l *memberLog) Log(level port.Level, msg string, kv ...any) {
	if level == port.Info && l.hideUpgrade.Load() && strings.Contains(msg, "format version") {
		level = port.Debug
		time.AfterFunc(firstStartTime, func() { l.hideUpgrade.Store(false) })
	}
	l.Logger.Log(level, msg, kv...)
}
