package recoveries

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/node/integrity"
	"github.com/detcd/detcd/node/recovery"
	"github.com/detcd/detcd/node/storage/datadir"
)

// give restarts machines with a setting, one after the other. The setting may be nil.
func (d *drill) give(s *recovery.Setting, machines []*machine) {
	d.say("the operator sets %+v on %s", s, namesOf(machines))
	for _, m := range machines {
		m.crash(false)
		m.setting = s
		m.restart()
		d.pause(time.Second)
	}
}

func namesOf(machines []*machine) (names []string) {
	for _, m := range machines {
		names = append(names, m.name)
	}
	slices.Sort(names)
	return names
}

func (m *machine) wipe() {
	m.say("%s loses its disks", m.name)
	m.crash(true)
	m.host.Wipe()
	delete(m.oldLogs, m)
}

// shows reports whether a recovering member shows this text.
func (d *drill) shows(text string) bool {
	return slices.ContainsFunc(d.machines, func(m *machine) bool {
		p := m.process
		return p != nil && p.report != nil && strings.Contains(p.reason+p.report.Failure, text)
	})
}

// refused requires that the machines found no cluster with these settings, and give this advice.
func (d *drill) refused(why, advice string, set func()) {
	d.forbidden = why
	set()
	d.await(fmt.Sprintf("the advice %q", advice), func() bool { return d.shows(advice) })
	d.pause(5 * time.Second)
	for _, m := range d.machines {
		if p := m.process; p != nil && p.report != nil {
			m.powerOff()
		}
	}
	d.forbidden = ""
}

// recoverOnce plays a disaster and its recovery. The cluster is healthy before and after.
func (d *drill) recoverOnce(name string) {
	s := &recovery.Setting{Name: name, Source: recovery.Source(d.rng.Weighted([]int{2, 1, 1}))}
	d.asked, d.oldLogs = map[*machine]bool{}, map[*machine]oldLog{}
	if s.Source == recovery.Bucket && d.bucket == nil {
		s.Source = recovery.Survivors
	}
	d.due = s
	order := d.shuffled()
	if len(order) >= 3 && d.rng.Permille(300) {
		d.recoverBesideQuorum(*s, order[0])
	}
	d.saveFile()
	if d.bucket != nil {
		s.Series = d.awaitBackup()
	}
	order[0].isolated = len(order) >= 3 && d.rng.Permille(500) // its log falls behind
	d.pause(20 * time.Second)
	d.say("disaster")
	listed, lost := order, []*machine(nil)
	if d.rng.Permille(500) {
		listed = order[:1+d.rng.Intn(1+d.rng.Intn(len(order)))]
		lost = order[len(listed):]
		s.Members = namesOf(listed)
	}
	for _, m := range lost {
		m.powerOff()
	}
	if s.Source == recovery.Survivors && len(listed) >= 2 && d.rng.Permille(600) {
		d.makeMistake(s, listed)
	}
	for i, m := range listed {
		m.hasFile = i == len(listed)-1 || d.rng.Permille(500)
		m.slow = d.rng.Permille(300)
		if (i > 0 || s.Source != recovery.Survivors) && d.rng.Permille(300) {
			m.wipe()
			m.on = false
		}
	}
	order[0].isolated = false
	given := listed
	if s.Source == recovery.File || d.rng.Permille(200) { // the others are there, but unlisted
		given = order
	}
	d.carryOut(s, given)
	d.give(s, lost)
	d.requireAllWrites("after the lost machines have returned")
	d.leaveInPlace()
	if s.Source != recovery.Survivors && len(order) >= 3 && len(listed) == 1 {
		d.wipeSoleListed(listed[0])
	}
}

// wipeSoleListed wipes the only member that the setting lists, and hides the others from it: they
// are down, or missing in its flags.
func (d *drill) wipeSoleListed(m *machine) {
	all := m.flags.InitialCluster
	outdated := d.rng.Permille(500)
	for _, o := range d.machines {
		if o == m || !outdated {
			o.powerOff()
		}
	}
	m.wipe()
	if outdated {
		m.flags.InitialCluster = initialCluster([]*machine{m})
	}
	m.restart()
	d.advance(12*time.Second, nil)
	m.flags.InitialCluster = all
	for _, o := range d.machines {
		o.restart()
	}
	d.requireAllWrites("after the only listed member was wiped")
}

// carryOut gives some machines the setting, and ends their faults after a while.
func (d *drill) carryOut(s *recovery.Setting, listed []*machine) {
	rollback := false
	if d.rng.Permille(400) { // as `helm rollback` does, at the worst moment
		d.onFounding = func(founder *machine) {
			rollback = true
			for _, m := range listed {
				// An unlisted member that was silent at the commit must stay fenced.
				if m != founder && (s.Members == nil || slices.Contains(s.Members, m.name) ||
					m.hasPledged(s)) {
					m.setting = nil
					m.flags.JoinExisting = true
					m.restart()
				}
			}
		}
	}
	d.crashes = true
	last := len(listed) - 1
	d.give(s, listed[:last])
	d.pause(15 * time.Second)
	d.give(s, listed[last:])
	for range d.rng.Intn(6) {
		d.pause(2 * time.Second)
		listed[d.rng.Intn(len(listed))].restart()
	}
	d.pause(10 * time.Second)
	d.crashes = false
	d.await("the new cluster", func() bool {
		return d.due == nil || d.shows("Recover from the bucket")
	})
	if d.due != nil {
		for _, m := range listed {
			m.powerOff()
		}
		s.Source, s.From = recovery.Bucket, "bucket"
		d.give(s, listed)
		d.await("the new cluster", func() bool { return d.due == nil })
	}
	d.onFounding = nil
	if rollback {
		d.advance(6*time.Second, nil)
		d.give(s, listed)
	}
	d.requireAllWrites("after the recovery")
}

// recoverBesideQuorum lists one member of a cluster that runs, and then takes that back.
func (d *drill) recoverBesideQuorum(s recovery.Setting, m *machine) {
	s.Members = []string{m.name}
	s.Source = recovery.Survivors
	previous := m.setting
	d.refused("a quorum runs", "a quorum still runs", func() { d.give(&s, []*machine{m}) })
	d.give(previous, []*machine{m})
	d.awaitHealth("after a setting was taken back")
}

// makeMistake plays a situation in which the members must not guess. listed[0] has data.
func (d *drill) makeMistake(s *recovery.Setting, listed []*machine) {
	first, odd := listed[0], listed[1]
	if !odd.serves() {
		return
	}
	kind := d.rng.Intn(4)
	if p := odd.process; kind == 0 {
		err := p.start.WriteCorruptMarker(p.identity.Self, integrity.ErrDiffers)
		d.require(err == nil, invariantKept, "mark %s as corrupt: %v", odd.name, err)
	}
	for _, m := range listed {
		m.powerOff()
		m.isolated = false
	}
	switch kind {
	case 0:
		d.refused("a survivor is damaged", "is damaged", func() { d.give(s, listed) })
		odd.wipe()
	case 1:
		d.writing = false
		odd.flags.ForceNewCluster = true
		odd.restart()
		d.await("a forced start", odd.serves)
		odd.powerOff()
		odd.flags.ForceNewCluster = false
		d.writing = true
		d.refused("there are two histories", "different histories", func() { d.give(s, listed) })
		odd.wipe()
	case 2:
		d.refused("the members' settings differ", "differs at", func() {
			d.give(&recovery.Setting{Name: s.Name, Members: namesOf(listed[:2])}, listed[1:2])
			d.await("a report", func() bool { return odd.process != nil && odd.process.report != nil })
			d.give(&recovery.Setting{Name: s.Name, Members: []string{first.name}}, listed[:1])
		})
	case 3:
		all := first.flags.InitialCluster
		first.flags.InitialCluster = initialCluster(listed[:1])
		d.refused("its flags are outdated", "lacks the old member", func() {
			d.give(&recovery.Setting{Name: s.Name}, listed[:1])
		})
		first.flags.InitialCluster = all
	}
}

// leaveInPlace restarts all members, and wipes one, while the setting stays.
func (d *drill) leaveInPlace() {
	d.crashes = true
	order := d.shuffled()
	for _, m := range order {
		m.restart()
	}
	if len(order) >= 3 && d.rng.Permille(600) {
		d.awaitHealth("after a restart")
		order[0].wipe()
		order[0].restart()
	}
	d.pause(5 * time.Second)
	d.crashes = false
	d.requireAllWrites("with the setting left in place")
}

// loseAllAgain removes all data, but leaves a record of the recovery: in the bucket, or beside
// member/. The members must then found no cluster.
func (d *drill) loseAllAgain() {
	for _, m := range d.machines {
		m.powerOff()
		m.hasFile = true
		if m.setting.Source == recovery.Bucket {
			m.wipe()
			continue
		}
		plan, err := datadir.PlanSetAside(m.host.Tree(), m.flags.DataDir, m.flags.WALDir)
		if err == nil {
			err = plan.Run(func() error { return nil })
		}
		d.require(err == nil, invariantAside, "set the data of %s aside: %v", m.name, err)
	}
	for _, m := range d.machines {
		m.restart()
	}
	d.advance(12*time.Second, nil)
}
