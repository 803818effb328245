package migration

import (
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/world/prng"
)

const invariantPreflight = "a shadow freezes no source that fails its preflight"

// An obstacle is a reason not to freeze the source. It lasts until the faults end.
type obstacle int

const (
	noObstacle    obstacle = iota
	noSpaceAlarm           // the source has a NOSPACE alarm
	blockedProbes          // the shadow could not see a member of the source stop
)

// obstacles are the unusual conditions of a source.
type obstacles struct {
	obstacle obstacle
	// emptyFor is how long the source has no clients, and so no keys.
	emptyFor time.Duration
	// redirected is set once the endpoints lead to another cluster.
	redirected  bool
	obstacleRNG *prng.Source
}

func (p *pair) drawObstacles(rng *prng.Source) {
	p.obstacleRNG = rng
	p.obstacle = obstacle(rng.Weighted([]int{5, 1, 2}))
	if rng.Permille(250) {
		p.emptyFor = rng.Duration(5*time.Second, 15*time.Second)
	}
	if p.sourceBug == noBug && rng.Permille(150) {
		p.sourceBug = otherCluster
	}
}

func (p *pair) obstructs(o obstacle) bool { return p.obstacle == o && !p.healed }

// cancelsWatch draws whether the source ends a watch, as etcd does without a leader.
func (p *pair) cancelsWatch() bool { return !p.healed && p.obstacleRNG.Permille(10) }

// redirect gives a response another cluster's id, from some time before the first promotion on.
func (p *pair) redirect(h *pb.ResponseHeader) {
	if p.sourceBug == otherCluster && !p.commanded && p.following.Source.ClusterID != 0 &&
		p.obstacleRNG.Permille(50) {
		p.redirected = true
		p.bugTriggered = true
	}
	if p.redirected && h != nil {
		h.ClusterId = ^p.source.Setup.Node.ClusterID
	}
}

// CheckProbe implements port.Source.
func (s sourcePort) CheckProbe(_ string, done func(error)) {
	var err error
	if s.obstructs(blockedProbes) {
		err = errors.New("its name does not resolve")
	}
	s.after(0, 0, func() { s.inTurn(func() { done(err) }) })
}

// checkUnobstructed checks a request that freezes the source.
func (s sourcePort) checkUnobstructed() {
	if s.redirected || s.obstacle != noObstacle && !s.healed {
		s.failf(invariantPreflight, "%s raises the alarm with obstacle %d, at another cluster: %v",
			s.member.Replica, s.obstacle, s.redirected)
	}
}
