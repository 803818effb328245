package driver

// Errands are what the answers of a turn leave to be done, such as writing them to clients. Whoever has
// taken the turn does them, if it has nothing else to do: to wake somebody for a few costs more than they
// take.
type turnHooks struct {
	// beforeTurn is called when a turn begins. What the turn leaves then waits for do.
	beforeTurn func()
	// afterTurn is called once the turn is over. free says whether the caller still has nothing else to do;
	// the rest is for others.
	afterTurn func(idle func() bool)
}

// Errands has hold called before each turn, and do after it, by whoever takes the turn. do may do
// work that the turn has left, as long as free says that the caller has nothing else to do. It must
// not block.
func (d *Driver) Errands(beforeTurn func(), afterTurn func(idle func() bool)) {
	d.hooks.Store(&turnHooks{beforeTurn, afterTurn})
}

// runAfterTurn is called by whoever has taken a turn.
func (d *Driver) runAfterTurn(idle func() bool) {
	if hooks := d.hooks.Load(); hooks != nil {
		hooks.afterTurn(idle)
	}
}

// neverIdle is free for those who have something else to do.
func neverIdle() bool { return false }
