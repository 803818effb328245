package membership

import (
	"maps"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Promotions makes the leader promote learners that stay in sync, if Config.PromoteLearners is set.
// An operator may still promote them too: only the first promotion takes effect.
//
// A learner is in sync while it has the entries that the leader had applied an election timeout
// ago. It must be in sync and connected for Config.HealthyAfter. It must also have published
// itself, which it does when it serves clients. One learner is promoted at a time. An additional
// voter never reduces the number of failures that the cluster tolerates.
type Promotions struct {
	core.NopTask
	env           *core.Env
	ports         *Ports
	requestChange func(c Change, done func(core.Applied, error))

	progress  map[uint64]*learnerProgress // of the connected learners
	promoting bool                        // a promotion is in flight
}

// learnerProgress tracks whether a learner stays in sync.
type learnerProgress struct {
	ticks  int    // how long it has been in sync
	target uint64 // the index that it must reach next
	age    int    // ticks since that index was the leader's applied index
}

// NewPromotions returns the task that promotes learners.
func NewPromotions(env *core.Env, ports *Ports, ch *Changes) *Promotions {
	return &Promotions{env: env, ports: ports, requestChange: ch.Request}
}

// BeginTerm discards the progress that was observed in the previous term.
func (p *Promotions) BeginTerm(uint64) { clear(p.progress) }

// Tick promotes the first learner that has been in sync for long enough.
func (p *Promotions) Tick(port.Instant) {
	if !p.env.Config().PromoteLearners || !p.env.IsLeader() || p.promoting ||
		p.env.Stopping() || p.env.Err() != nil || !p.env.AppliedOwnTerm() {
		return
	}
	maps.DeleteFunc(p.progress, func(id uint64, _ *learnerProgress) bool {
		m, _ := p.env.Machine().Member(id)
		return !m.Learner // an operator has promoted or removed it
	})
	for _, m := range p.env.Machine().Members() {
		if !m.Learner {
			continue
		}
		ready := p.tickLearner(&m)
		if ready {
			p.promote(m.ID)
			return
		}
	}
}

var markLearnerLags = mark.Staged("a learner that kept up falls behind, and is not promoted yet")

// tickLearner advances a learner's progress by one tick, and reports whether it may be promoted.
func (p *Promotions) tickLearner(m *logentry.MemberInfo) bool {
	config := p.env.Config()
	if m.Name == "" || p.ports.Network.ConnectedFor(port.MemberID(m.ID)) <= config.HealthyAfter {
		delete(p.progress, m.ID)
		return false
	}
	applied, _ := p.env.Machine().Applied()
	pr := p.progress[m.ID]
	if pr == nil {
		if p.progress == nil {
			p.progress = make(map[uint64]*learnerProgress)
		}
		p.progress[m.ID] = &learnerProgress{target: applied}
		return false
	}
	pr.ticks++
	pr.age++
	switch {
	case p.env.MatchIndex(port.MemberID(m.ID)) >= pr.target:
		pr.target = applied
		pr.age = 0
		return pr.ticks >= int(config.HealthyAfter/config.TickInterval)
	case pr.age >= config.ElectionTicks:
		markLearnerLags.HitIf(pr.ticks > pr.age)
		*pr = learnerProgress{target: applied}
	}
	return false
}

var markAutoPromotion = mark.New("a leader promotes a learner that has kept up for a while")

func (p *Promotions) promote(id uint64) {
	markAutoPromotion.Hit()
	p.env.Log(port.Info, "promoting a learner that is in sync with the leader",
		"learner", port.MemberID(id), "while", p.env.Config().HealthyAfter)
	p.promoting = true
	delete(p.progress, id) // if the promotion fails, the learner must qualify again
	promotion := logentry.MemberChange{
		Kind:   logentry.Promote,
		Member: logentry.MemberInfo{ID: id},
		By:     statemachine.MemberCaller,
	}
	p.requestChange(Change{MemberChange: promotion, Strict: true}, func(_ core.Applied, err error) {
		p.promoting = false
		if err != nil {
			p.env.Log(port.Warn, "failed to promote a learner that is in sync with the leader",
				"learner", port.MemberID(id), "error", err)
		}
	})
}
