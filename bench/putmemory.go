package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// putMemoryLoad makes a fixed number of puts, and measures the memory after them. The table of
// calls can't compare that: there the faster server has stored more.
type putMemoryLoad struct {
	puts int
	keys keys
}

// The clients of putMemoryLoad, as in the table of calls.
const putMemoryConns, putMemoryClientsEach = 100, 10

// putMemoryLoads are few and many puts, each to a new key, and to the same keys again and again.
func putMemoryLoads(puts int, few keys) (works []workload) {
	for _, n := range []int{max(puts/5, 1), puts} {
		fresh := keys{space: n, sequential: true, valueBytes: few.valueBytes}
		works = append(works, putMemoryLoad{n, fresh}, putMemoryLoad{n, few})
	}
	return works
}

func (putMemoryLoad) kind() string                            { return "putmemory" }
func (putMemoryLoad) offered(members int) bool                { return members == 1 }
func (putMemoryLoad) lasts() time.Duration                    { return 5 * time.Second }
func (putMemoryLoad) rounds() int                             { return 1 }
func (putMemoryLoad) alone() bool                             { return true }
func (putMemoryLoad) prepare(context.Context, *cluster) error { return nil }

func (l putMemoryLoad) load() string {
	return fmt.Sprintf("%d puts to %d keys, %d bytes", l.puts, l.keys.space, l.keys.valueBytes)
}

func (l putMemoryLoad) run(ctx context.Context, c *cluster, started func()) ([]figure, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	var conns []caller
	for range putMemoryConns {
		conn, err := dialRaw(ctx, c.addrs[0], putMemoryClientsEach)
		if err != nil {
			return nil, err
		}
		defer conn.close()
		conns = append(conns, conn)
	}
	started()
	if err := l.put(ctx, conns); err != nil {
		return nil, err
	}
	_, busy, err := c.usage()
	if err != nil {
		return nil, err
	}
	sleep(ctx, 5*time.Second)
	rested, err := settledMemory(ctx, c)
	return []figure{
		bytesFigure("RSS at the last put", busy, "at the last put"),
		bytesFigure("at rest", rested, "at rest"),
	}, err
}

// put makes exactly l.puts puts, or ends with the first that fails.
func (l putMemoryLoad) put(ctx context.Context, conns []caller) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var begun, next atomic.Uint64
	var all sync.WaitGroup
	for _, conn := range conns {
		for client := range putMemoryClientsEach {
			all.Go(func() {
				request := load{op: opPut, keys: l.keys}.newRequests(&next)
				for ctx.Err() == nil && begun.Add(1) <= uint64(l.puts) {
					if _, err := conn.call(ctx, client, methodPut, request()); err != nil {
						fail(err)
					}
				}
			})
		}
	}
	all.Wait()
	return context.Cause(ctx)
}
