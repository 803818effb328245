package watch_test

import (
	"fmt"

	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
)

func keyOf(i int) []byte { return fmt.Appendf(nil, "/key/%08d", i) }

// barePort is the port of a stream, with nothing behind it but a machine and a registry.
type barePort struct {
	m        *statemachine.Machine
	registry watch.Registry
	waiting  []func()
}

func (p *barePort) publish() {
	p.registry.Publish(p.m.Publish(), false)
	for _, f := range p.waiting {
		f()
	}
	p.waiting = nil
}

func (p *barePort) AcquireView() *statemachine.View {
	v := p.m.Published()
	v.Acquire()
	return v
}

func (p *barePort) Attach(i *watch.WatchedRange, from int64) {
	p.waiting = append(p.waiting, func() { p.registry.Attach(i, from) })
}

func (p *barePort) Detach(i *watch.WatchedRange) {
	p.waiting = append(p.waiting, func() { p.registry.Detach(i) })
}
