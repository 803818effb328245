package bucket

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
)

const (
	// staticCredentialsTTL is how long static keys are cached, so rotating them needs no restart.
	staticCredentialsTTL = time.Minute
	// refreshRetryInterval is the time between attempts to refresh credentials that are still
	// valid.
	refreshRetryInterval = 10 * time.Second
)

// A session has the destination and the credentials of requests.
type session struct {
	*target
	credentials      aws.Credentials
	credentialSource string
}

// sessionCache caches the session. The SDK's own cache never rereads files, and drops valid
// credentials when an early refresh fails.
type sessionCache struct {
	ctx      context.Context
	location location
	options  Options

	mu sync.Mutex
	// target is resolved once: editing the profile must not split a backup series between servers.
	target    *target
	current   *session
	err       error // of the last refresh
	refreshAt time.Time
	// refreshed is closed when the running refresh ends. There is at most one, because one that
	// hangs holds a thread or a process.
	refreshed chan struct{}
}

func (s *sessionCache) valid() bool { return s.current != nil && !s.current.credentials.Expired() }

func (s *sessionCache) get(ctx context.Context) (*session, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	timeout := s.options.timeout * 3 / 4 // below a request's, so the error names the cause
	if s.valid() {
		if time.Now().Before(s.refreshAt) || s.refreshed != nil {
			return s.current, nil
		}
		timeout = s.options.timeout / 10
	}
	if s.refreshed == nil {
		s.refreshed = make(chan struct{})
		go s.refresh(s.target)
	}
	err := s.awaitRefresh(ctx, timeout)
	if s.valid() {
		return s.current, nil
	}
	if err == nil {
		err = fmt.Errorf("the credentials from %s have expired: renew them, or check this "+
			"machine's clock", s.current.credentialSource)
	}
	return nil, err
}

// awaitRefresh releases the lock until the running refresh ends, and returns its error.
func (s *sessionCache) awaitRefresh(ctx context.Context, timeout time.Duration) error {
	refreshed := s.refreshed
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, timeoutError(timeout))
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

func (s *sessionCache) refresh(t *target) {
	next, err := s.load(t)
	s.mu.Lock()
	defer s.mu.Unlock()
	wait := refreshRetryInterval
	switch {
	case err == nil:
		s.current = next
		s.target = next.target
		wait = staticCredentialsTTL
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

func (s *sessionCache) load(t *target) (*session, error) {
	c, err := loadAWSConfig(s.ctx, s.location.region, s.options)
	if err == nil && t == nil {
		t, err = newTarget(s.ctx, s.location, c)
	}
	if err != nil {
		return nil, permanent(err)
	}
	credentials, err := c.retrieve(s.ctx)
	if s.ctx.Err() != nil {
		err = context.Cause(s.ctx)
	}
	return &session{t, credentials, c.credentialSource()}, err
}

func (s *sessionCache) closeIdle() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.target != nil {
		s.target.transport.CloseIdleConnections()
	}
}
