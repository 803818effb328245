package membership

import (
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// Promotions is the duty to let learners vote that have kept up for a while, where Config.PromoteLearners asks for that. The leader does it. An operator may still promote them,
// too: the log makes a voter of a learner once.
//
// A learner keeps up while it has what this leader had applied an election timeout ago. It must do so for Config.HealthyAfter, be connected for that long, and have published
// itself, which it does when it serves clients. One learner is promoted at a time. A cluster with one member more bears the loss of as many members as before, or of one more.
type Promotions struct {
	env   *core.Env
	ports *Ports
	core.NopTask
	change func(c Change, done func(core.Applied, error))
	paces  map[uint64]*pace // of the learners that are connected; looked up, never ranged over
	asked  bool             // a promotion is under way
}

// NewPromotions returns the task that promotes learners.
func NewPromotions(c *core.Env, ports *Ports, ch *Changes) *Promotions {
	return &Promotions{env: c, ports: ports, change: ch.Request}
}

// pace is how a learner keeps up.
type pace struct {
	ticks int    // for which it has
	goal  uint64 // the entry that it is to have next
	age   int    // ticks since this leader had applied that one
}

// BeginTerm forgets what was seen as leader of another term.
func (p *Promotions) BeginTerm(uint64) { clear(p.paces) }

var markPromotes = mark.New("a leader promotes a learner that has kept up for a while")

func (p *Promotions) Tick(port.Instant) {
	if !p.env.Config().PromoteLearners || !p.env.IsLeader() || p.asked || p.env.Stopping() || p.env.Err() != nil || !p.env.AppliedOwnTerm() {
		return
	}
	for _, m := range p.env.Machine().Members() {
		if m.Learner && p.keptUp(&m) {
			p.promote(m.ID)
			return
		}
	}
}

var markFallsBehind = mark.Staged("a learner that kept up falls behind, and is not promoted yet")

// keptUp looks at a learner, once a tick. It says whether the learner has kept up for long enough.
func (p *Promotions) keptUp(m *statemachine.MemberInfo) bool {
	if m.Name == "" || p.ports.Network.ConnectedFor(port.MemberID(m.ID)) <= p.env.Config().HealthyAfter {
		delete(p.paces, m.ID)
		return false
	}
	applied, _ := p.env.Machine().Applied()
	one := p.paces[m.ID]
	if one == nil {
		if p.paces == nil {
			p.paces = make(map[uint64]*pace)
		}
		p.paces[m.ID] = &pace{goal: applied}
		return false
	}
	one.ticks++
	one.age++
	switch {
	case p.env.MatchIndex(port.MemberID(m.ID)) >= one.goal:
		one.goal, one.age = applied, 0
		return one.ticks >= int(p.env.Config().HealthyAfter/p.env.Config().TickInterval)
	case one.age >= p.env.Config().ElectionTicks:
		markFallsBehind.HitIf(one.ticks > one.age)
		*one = pace{goal: applied}
	}
	return false
}

func (p *Promotions) promote(id uint64) {
	markPromotes.Hit()
	p.env.Log(port.Info, "promoting a learner that is in sync with the leader", "learner", port.MemberID(id), "while", p.env.Config().HealthyAfter)
	p.asked = true
	delete(p.paces, id) // if nothing comes of it, the learner has to keep up for as long again
	promotion := statemachine.MemberChange{Kind: statemachine.Promote, Member: statemachine.MemberInfo{ID: id}, By: statemachine.Itself}
	p.change(Change{MemberChange: promotion, Strict: true}, func(_ core.Applied, err error) {
		p.asked = false
		if err != nil {
			p.env.Log(port.Warn, "failed to promote a learner that is in sync with the leader", "learner", port.MemberID(id), "error", err)
		}
	})
}
