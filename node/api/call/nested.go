package call

// Do makes a nested call of a lock or an election, on the event loop. It calls done once there,
// before it returns if the call is refused at once. The outcome is valid until done returns.
func Do[Req, Resp any](g *Admitter, m Replica, caller Caller, u *Unary[Req, Resp], r Req, done func(Resp, *Outcome, error)) {
	var p Pending[Req, Resp]
	var question *Submitter
	proceed := func() {
		for p.Next().Kind == Work {
			p.Resume(Result{})
		}
		if need := p.Next(); need.Kind != Finished {
			question.Submit(m, need)
			return
		}
		done(p.Response())
		p.Release()
	}
	question = NewSubmitter(func(r Result) {
		p.Resume(r)
		proceed()
	})
	p.Begin(g, m, caller, u, r)
	proceed()
}
