package call

// Do makes one of the calls that a lock or an election is made of. It begins in one of the member's
// turns and goes on in turns. done is called once, in one of them: in this very one if the call is
// refused at once. The outcome is valid until done returns.
func Do[Req, Resp any](g *Gate, m Replica, who Caller, u *Unary[Req, Resp], r Req, done func(Resp, *Outcome, error)) {
	var p Pending[Req, Resp]
	var asking *Question
	goOn := func() {
		for p.Next().Kind == Work {
			p.Resume(Result{})
		}
		if need := p.Next(); need.Kind != Nothing {
			asking.Ask(m, need)
			return
		}
		done(p.Answer())
		p.Release()
	}
	asking = NewQuestion(func(r Result) {
		p.Resume(r)
		goOn()
	})
	p.Begin(g, m, who, u, r)
	goOn()
}
