package bucket

import (
	"context"
	"time"
)

// This file has what the uploads of both stores share.

// fill adds p to a buffer, and calls flush whenever that holds size bytes and more are to come.
// The buffer grows with its content, so a small object costs little.
func fill(buffer *[]byte, p []byte, size func() int, flush func() error) (n int, err error) {
	for n < len(p) {
		if len(*buffer) == size() {
			if err := flush(); err != nil {
				return n, err
			}
			*buffer = (*buffer)[:0]
		}
		some := p[n:min(len(p), n+size()-len(*buffer))]
		if need := len(*buffer) + len(some); need > cap(*buffer) {
			*buffer = append(make([]byte, 0, min(2*need, size())), *buffer...)
		}
		*buffer = append(*buffer, some...)
		n += len(some)
	}
	return n, nil
}

// afterlife is for tidying up. It ends a moment after life, so that a member that stops leaves
// nothing in a store that answers, and does not wait for one that doesn't.
func afterlife(life context.Context) (context.Context, context.CancelFunc) {
	const moment = 250 * time.Millisecond
	ctx, cancel := context.WithCancel(context.Background())
	stop := context.AfterFunc(life, func() { time.AfterFunc(moment, cancel) })
	return ctx, func() { stop(); cancel() }
}
