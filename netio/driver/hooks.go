package driver

// turnHooks run the work that a turn defers, such as writing responses to clients. The goroutine
// that ran the turn does it if it is idle: for a few responses, that is cheaper than waking
// another.
type turnHooks struct {
	// beforeTurn is called when a turn begins. Deferred work then waits for afterTurn.
	beforeTurn func()
	// afterTurn is called after the turn. Once idle returns false, it leaves the remaining work to
	// other goroutines.
	afterTurn func(idle func() bool)
}

// SetTurnHooks sets hooks that run before and after each turn, on the turn's goroutine. afterTurn
// may do work that the turn has deferred, as long as idle returns true. It must not block.
func (d *Driver) SetTurnHooks(beforeTurn func(), afterTurn func(idle func() bool)) {
	d.hooks.Store(&turnHooks{beforeTurn, afterTurn})
}

// runAfterTurn is called by the goroutine that has run a turn.
func (d *Driver) runAfterTurn(idle func() bool) {
	if hooks := d.hooks.Load(); hooks != nil {
		hooks.afterTurn(idle)
	}
}

// neverIdle is the idle function of callers that have other work.
func neverIdle() bool { return false }
