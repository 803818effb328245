package load

import (
	"errors"
	"maps"
	"regexp"
	"sync"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/status"
)

// Tally counts the steps of all clients.
type Tally struct {
	// Answered counts the steps that succeeded, and Failed the other undisrupted ones.
	Answered, Failed atomic.Int64
	// Abandoned counts steps that failed after their own client disrupted them.
	Abandoned atomic.Int64
}

// Errors counts errors by their kind.
type Errors struct {
	mu    sync.Mutex
	kinds map[string]int
}

func (e *Errors) add(err error) {
	kind := KindOf(err)
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.kinds == nil {
		e.kinds = map[string]int{}
	}
	e.kinds[kind]++
}

// Kinds returns the count of each kind.
func (e *Errors) Kinds() map[string]int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return maps.Clone(e.kinds)
}

var variableParts = regexp.MustCompile(`"[a-z]+/[^"]*"|[0-9a-f]*[0-9]([0-9a-f.:]*[0-9a-f])?`)

// KindOf returns an error's code and message, without keys and numbers. It is the same for every
// protocol.
func KindOf(err error) string {
	s := status.Convert(err)
	if e, ok := errors.AsType[rpctypes.EtcdError](err); ok {
		s = status.New(e.Code(), e.Error())
	}
	return s.Code().String() + ": " + variableParts.ReplaceAllString(s.Message(), "…")
}
