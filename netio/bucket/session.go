package bucket

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
)

const (
	// rereadAfter is how long static keys are cached, so rotating them needs no restart.
	rereadAfter = time.Minute
	// refreshRetry is the interval between attempts to replace credentials that are still valid.
	refreshRetry = 10 * time.Second
)

// A session has the destination and the credentials of requests.
type session struct {
	*target
	credentials aws.Credentials
	origin      string // of the credentials
}

// sessions caches the session. The SDK's own cache never rereads files, and drops valid
// credentials when an early refresh fails.
type sessions struct {
	life    context.Context
	at      location
	options Options

	mu sync.Mutex
	// target is resolved once: an edit of the profile must not split a history between servers.
	target    *target
	current   *session
	err       error // of the last refresh
	refreshAt time.Time
	// refreshed is closed when the running refresh ends. There is at most one, because one that
	// hangs holds a thread or a process.
	refreshed chan struct{}
}

func (s *sessions) valid() bool { return s.current != nil && !s.current.credentials.Expired() }

func (s *sessions) get(ctx context.Context) (*session, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	limit := s.options.patience * 3 / 4 // less than a request's, so that the error names the cause
	if s.valid() {
		if time.Now().Before(s.refreshAt) || s.refreshed != nil {
			return s.current, nil
		}
		limit = s.options.patience / 10
	}
	if s.refreshed == nil {
		s.refreshed = make(chan struct{})
		go s.refresh(s.target)
	}
	err := s.await(ctx, limit)
	if s.valid() {
		return s.current, nil
	}
	if err == nil {
		err = fmt.Errorf("the credentials from %s have expired: renew them, or check this "+
			"machine's clock", s.current.origin)
	}
	return nil, err
}

// await releases the lock until the running refresh ends, and returns its error.
func (s *sessions) await(ctx context.Context, limit time.Duration) error {
	refreshed := s.refreshed
	ctx, cancel := context.WithTimeoutCause(ctx, limit, silent(limit))
	defer cancel()
	s.mu.Unlock()
	select {
	case <-refreshed:
		s.mu.Lock()
		return s.err
	case <-ctx.Done():
		s.mu.Lock()
		return fmt.Errorf("get credentials for S3: %w", context.Cause(ctx))
	}
}

func (s *sessions) refresh(to *target) {
	next, err := s.load(to)
	s.mu.Lock()
	defer s.mu.Unlock()
	wait := refreshRetry
	switch {
	case err == nil:
		s.current = next
		s.target = next.target
		wait = rereadAfter
		if next.credentials.CanExpire {
			wait = time.Until(next.credentials.Expires) / 2
		}
	case s.current != nil && !s.current.credentials.CanExpire:
		s.current = nil // or the failure would stay hidden until the next restart
	}
	s.err = err
	s.refreshAt = time.Now().Add(wait)
	close(s.refreshed)
	s.refreshed = nil
}

func (s *sessions) load(to *target) (*session, error) {
	c, err := loadAWSConfig(s.life, s.at.region, s.options)
	if err == nil && to == nil {
		to, err = newTarget(s.life, s.at, c)
	}
	if err != nil {
		return nil, permanent(err)
	}
	credentials, err := c.retrieve(s.life)
	if s.life.Err() != nil {
		err = context.Cause(s.life)
	}
	return &session{to, credentials, c.origin()}, err
}

func (s *sessions) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.target != nil {
		s.target.transport.CloseIdleConnections()
	}
}
