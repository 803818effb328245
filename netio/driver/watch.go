package driver

import (
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
)

var _ watch.Port = (*Driver)(nil)

// AcquireView implements watch.Port. It is the same as View.
func (d *Driver) AcquireView() *statemachine.View { return d.View() }

// Attach implements watch.Port. It never blocks. Attach and Detach take effect in call order, and
// do nothing once the member has stopped.
func (d *Driver) Attach(i *watch.WatchedRange, from int64) {
	d.inbox.push(item{kind: itemFunc, fn: func() { d.member.Watch().Attach(i, from) }})
}

// Detach implements watch.Port, as Attach does.
func (d *Driver) Detach(i *watch.WatchedRange) {
	d.inbox.push(item{kind: itemFunc, fn: func() { d.member.Watch().Detach(i) }})
}
