package rpcserver

import (
	"context"
	"io"
	"slices"
	"sync"

	"google.golang.org/grpc/status"
)

// keptMessages and keptBytes are how much may wait for a handler before the client is made to wait.
const keptMessages, keptBytes = 16, 64 << 10

// message is one that waits for its handler.
type message struct {
	data       []byte
	compressed bool
	held       int // bytes that the client is to be told to be taken
}

// inbox is what a client has sent on a stream, and nobody has read.
type inbox struct {
	mu     sync.Mutex
	queue  []message
	taken  int // so many at the head of queue were read
	bytes  int // that wait
	closed bool
	err    error // why it was closed; nil: the client has nothing more to say
	news   chan struct{}
}

func (b *inbox) init() { b.news = make(chan struct{}, 1) }

// add returns whether so little waits that the client can be told at once that the message was taken.
func (b *inbox) add(m message) (early bool) {
	b.mu.Lock()
	b.bytes += len(m.data)
	if early = len(b.queue)-b.taken < keptMessages && b.bytes < keptBytes; early {
		m.held = 0
	}
	if len(b.queue) == cap(b.queue) && 2*b.taken >= len(b.queue) {
		b.queue, b.taken = slices.Delete(b.queue, 0, b.taken), 0
	}
	b.queue = append(b.queue, m)
	b.mu.Unlock()
	b.signal()
	return early
}

func (b *inbox) close(err error) {
	b.mu.Lock()
	b.closed, b.err = true, err
	b.mu.Unlock()
	b.signal()
}

func (b *inbox) signal() {
	select {
	case b.news <- struct{}{}:
	default:
	}
}

// next takes the oldest message out. An inbox that is empty keeps room for a few more.
func (b *inbox) next() (m message) {
	m, b.queue[b.taken] = b.queue[b.taken], message{}
	b.bytes -= len(m.data)
	if b.taken++; b.taken == len(b.queue) {
		if b.queue, b.taken = b.queue[:0], 0; cap(b.queue) > 2*keptMessages {
			b.queue = nil
		}
	}
	return m
}

// take waits for the next message. After the last one the error is io.EOF.
func (b *inbox) take(ctx context.Context) (m message, err error) {
	for {
		b.mu.Lock()
		if b.taken < len(b.queue) {
			m = b.next()
			b.mu.Unlock()
			return m, nil
		}
		closed, err := b.closed, b.err
		b.mu.Unlock()
		if closed {
			if err == nil {
				err = io.EOF
			}
			return m, err
		}
		select {
		case <-b.news:
		case <-ctx.Done():
			return m, status.FromContextError(ctx.Err()).Err()
		}
	}
}
