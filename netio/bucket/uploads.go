package bucket

import (
	"context"
	"time"

	"github.com/detcd/detcd/internal/mark"
)

// bufferedWrite appends p to a buffer, and calls flush whenever it holds size bytes and more
// follow. The buffer grows on demand, so a small object costs little.
func bufferedWrite(buffer *[]byte, p []byte, size func() int, flush func() error) (n int, err error) {
	for n < len(p) {
		if len(*buffer) == size() {
			if err := flush(); err != nil {
				return n, err
			}
			*buffer = mark.Recycle(*buffer)
		}
		chunk := p[n:min(len(p), n+size()-len(*buffer))]
		if need := len(*buffer) + len(chunk); need > cap(*buffer) {
			*buffer = append(make([]byte, 0, min(2*need, size())), *buffer...)
		}
		*buffer = append(*buffer, chunk...)
		n += len(chunk)
	}
	return n, nil
}

// cleanupContext returns a context that is canceled shortly after parent. A stopping member thus
// cleans up in a responsive store, and does not wait for an unresponsive one.
func cleanupContext(parent context.Context) (context.Context, context.CancelFunc) {
	const gracePeriod = 250 * time.Millisecond
	ctx, cancel := context.WithCancel(context.Background())
	stop := context.AfterFunc(parent, func() { time.AfterFunc(gracePeriod, cancel) })
	return ctx, func() { stop(); cancel() }
}
