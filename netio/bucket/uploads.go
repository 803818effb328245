package bucket

import (
	"context"
	"time"
)

// This file has what the uploads of both stores share.

// bufferedWrite adds p to a buffer, and calls flush whenever that holds size bytes and more are to come.
// The buffer grows with its content, so a small object costs little.
func bufferedWrite(buffer *[]byte, p []byte, size func() int, flush func() error) (n int, err error) {
	for n < len(p) {
		if len(*buffer) == size() {
			if err := flush(); err != nil {
				return n, err
			}
			*buffer = (*buffer)[:0]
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

// cleanupContext is for tidying up. It ends a moment after life, so that a member that stops leaves
// nothing in a store that answers, and does not wait for one that doesn't.
func cleanupContext(parent context.Context) (context.Context, context.CancelFunc) {
	const gracePeriod = 250 * time.Millisecond
	ctx, cancel := context.WithCancel(context.Background())
	stop := context.AfterFunc(parent, func() { time.AfterFunc(gracePeriod, cancel) })
	return ctx, func() { stop(); cancel() }
}
