package apiserver

import (
	"net"
	"sync"
	"time"

	"go.uber.org/zap"
)

const (
	// maxSlowLines limits the slow request warnings per slowLogInterval. Under overload all
	// requests are slow, and logging each would add to the load.
	maxSlowLines    = 10
	slowLogInterval = time.Minute
)

// slowLog rate-limits slow request warnings. One line per interval summarizes the suppressed ones.
type slowLog struct {
	log *zap.Logger

	mu         sync.Mutex
	timer      *time.Timer // ends the interval; nil between intervals
	logged     int
	suppressed int
	slowest    time.Duration // of the suppressed requests
}

// allow reports whether to log a slow request.
func (l *slowLog) allow(took time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.timer == nil {
		l.timer = time.AfterFunc(slowLogInterval, l.flush)
	}
	if l.logged < maxSlowLines {
		l.logged++
		return true
	}
	l.suppressed++
	l.slowest = max(l.slowest, took)
	return false
}

// flush ends the interval, and logs its summary.
func (l *slowLog) flush() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.timer == nil {
		return
	}
	l.timer.Stop()
	if l.suppressed > 0 {
		l.log.Warn("suppressed further slow request warnings", zap.Int("left-out", l.suppressed), zap.Duration("slowest", l.slowest),
			zap.Duration("within", slowLogInterval))
	}
	l.timer = nil
	l.logged = 0
	l.suppressed = 0
	l.slowest = 0
}

// shouldWarnSlow reports whether to log a call as slow. It counts toward the rate limit.
func (srv *Server) shouldWarnSlow(m *methodMetrics, took time.Duration) bool {
	return srv.config.WarnUnaryDuration > 0 && took > srv.config.WarnUnaryDuration && m.kind == unaryKind && !m.waitsForClients && srv.slow.allow(took)
}

func (srv *Server) warnSlow(from net.Addr, m *methodMetrics, start time.Time, took time.Duration, waits *waitLog, err error) {
	remote := "unknown"
	if from != nil {
		remote = from.String()
	}
	fields := []zap.Field{zap.Time("start time", start), zap.Duration("time spent", took), zap.String("remote", remote), zap.String("response type", "/"+m.service+"/"+m.name)}
	for _, s := range mergeSteps(srv.steps(start, start.Add(took), waits)) {
		fields = append(fields, zap.Duration(s.name, s.to.Sub(s.from)))
	}
	srv.log.Warn("request stats", append(fields, zap.Error(err))...)
}
