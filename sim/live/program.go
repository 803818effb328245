package live

import "context"

// program is a function that stands for a process on a host.
type program struct {
	parent context.Context
	main   func(context.Context)
	cancel context.CancelFunc // of the current run
}

// Go calls main in a new goroutine, and again after each crash of the host. A crash cancels its
// context. If the host is down, the first call waits for the restart.
func (h *Host) Go(ctx context.Context, main func(context.Context)) {
	h.cluster.do(func() {
		p := &program{parent: ctx, main: main}
		h.programs = append(h.programs, p)
		if !h.crashed {
			p.start()
		}
	})
}

func (p *program) start() {
	if p.parent.Err() != nil {
		return
	}
	ctx, cancel := context.WithCancel(p.parent)
	p.cancel = cancel
	go p.main(ctx)
}

// crash cuts the host off before it cancels its programs. Their deferred calls, such as the
// revocation of a lease, must not reach the cluster.
func (h *Host) crash() {
	h.cluster.emit(FaultEvent, "crash %s", h.name)
	h.crashed = true
	h.partitioned = true
	h.abortAll()
	for _, p := range h.programs {
		if p.cancel != nil {
			p.cancel()
		}
	}
}

// reboot starts the programs of a host that has crashed.
func (h *Host) reboot() {
	if !h.crashed {
		return
	}
	h.cluster.emit(FaultEvent, "restart %s", h.name)
	h.crashed = false
	for _, p := range h.programs {
		p.start()
	}
}
