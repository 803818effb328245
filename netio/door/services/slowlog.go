package services

import (
	"net"
	"sync"
	"time"

	"go.uber.org/zap"
)

const (
	// maxSlowLines is how many slow requests are logged one by one within slowLogInterval. A load that is too much makes all requests slow: the lines
	// then say the same again and again, and writing them makes it worse.
	maxSlowLines    = 10
	slowLogInterval = time.Minute
)

// slowLog thins out the warnings of slow requests. The first ones of a span are logged in full. Of the others one line says how many they were.
type slowLog struct {
	log *zap.Logger

	mu         sync.Mutex
	timer      *time.Timer // of the span; nil between spans
	logged     int
	suppressed int
	slowest    time.Duration // of those left out
}

// allow says whether a slow request gets a line of its own.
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

// flush ends a span, and says what was left out in it.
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
	l.timer, l.logged, l.suppressed, l.slowest = nil, 0, 0, 0
}

// shouldWarnSlow says whether a call that took so long gets a line in the log.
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
