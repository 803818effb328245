package integrity

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/wire"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/format"
)

// ErrDiffers halts a member whose state differs from the majority's at the same entry. The cause is
// faulty memory, a faulty disk or a bug, so the member's responses cannot be trusted.
var ErrDiffers = errors.New("the state of this member is corrupt")

const (
	// HashRingSize is the number of state hashes that a member keeps. It covers the entries that
	// are applied while a request is in transit.
	HashRingSize = 1024
	// comparisonIntervals is how long the leader waits for a member that has not applied the
	// requested entry, in units of Config.CompareInterval.
	comparisonIntervals = 10
)

// HashCheck periodically compares the members' states. Members that have applied the same entries
// have the same statemachine.Machine.StateHash, which is free to read. Each member keeps the hashes
// of its latest entries. They are not written to the Raft log, so that an idle cluster does no I/O.
//
// In each round the leader requests the hash at one entry from all peers. A peer responds once it
// has applied that entry. The hash of a majority of the voters is correct. For each member with a
// different hash, possibly itself, the leader raises the CORRUPT alarm and notifies the member.
// That member checks its own hash again and exits. Its data is kept.
//
// If all voters respond and no hash has a majority, as in a cluster of two, the correct state is
// unknown. The alarm then names no member, and the whole cluster rejects writes, as etcd does.
//
// With Config.CompareHistory the leader also compares the CompactionHashes. These scan the whole
// store, so they also detect differences in old versions, and data that was corrupted in memory.
//
// Nothing is compared before format.Comparison: older members may not know the messages, and an
// alarm would stop all of them.
type HashCheck struct {
	core.NopTask
	env    *core.Env
	ports  *Ports
	points *CompactionHashes
	// propose is core.Proposer.ProposeInTerm.
	propose func(request *pb.InternalRaftRequest, done func(core.Applied, error))

	// past holds the state hashes of the latest applied entries, by index modulo HashRingSize.
	past [HashRingSize]core.StateMark
	// asker, unless 0, waits for the hash at awaited, which is not applied yet.
	asker   port.MemberID
	awaited uint64

	// round is the leader's current round, or nil.
	round *comparison
	// next is when the next round on state hashes is due.
	next port.Instant
	// level is the last entry at which all members had the same hash.
	level uint64
	// nextPoint is when the next round on compaction hashes is due.
	nextPoint port.Instant
	// levelPoint is the last compaction revision at which all members had the same hash.
	levelPoint uint64
	// proposing is set while a proposal to clear an alarm is in flight.
	proposing bool
}

// NewHashCheck returns the task that compares the members' hashes.
func NewHashCheck(
	c *core.Env, ports *Ports, p core.Proposer, points *CompactionHashes,
) *HashCheck {
	return &HashCheck{env: c, ports: ports, propose: p.ProposeInTerm, points: points}
}

// Invalidate causes another comparison even if no entry was applied since the last one.
func (c *HashCheck) Invalidate() { c.level = 0 }

// Record stores the state hash at the entry that was just applied, or at which a state was loaded.
func (c *HashCheck) Record(m core.StateMark) {
	c.past[m.Index%HashRingSize] = m
	if c.asker != 0 && m.Index >= c.awaited {
		c.answer(c.asker, c.awaited)
	}
}

// Receive handles a message of kind wire.KindHash.
func (c *HashCheck) Receive(from port.MemberID, payload []byte) error {
	w, err := decodeHashWord(payload)
	if err != nil {
		return err
	}
	switch w.what {
	case hashAsked:
		if applied, _ := c.env.Machine().Applied(); applied < w.index {
			c.asker = from
			c.awaited = w.index
			return nil
		}
		c.answer(from, w.index)
	case hashAsked | ofPoint:
		c.answerPoint(from, w.index)
	case hashIs, hashUnknown, hashIs | ofPoint, hashUnknown | ofPoint:
		c.hear(uint64(from), w)
	case hashRight:
		if hash, known := c.at(w.index); known && hash != w.hash {
			c.giveUp(false, w.index, hash, w.hash)
		}
	case hashRight | ofPoint:
		if hash, known := c.points.at(w.index); known && hash != w.hash {
			c.giveUp(true, w.index, hash, w.hash)
		}
	}
	return nil
}

// BeginTerm abandons the round and the proposal of the previous term.
func (c *HashCheck) BeginTerm(uint64) {
	c.round = nil
	c.proposing = false
}

// Tick makes the leader start a round that is due, or resend the requests of the current one.
func (c *HashCheck) Tick(now port.Instant) {
	if c.next == 0 {
		c.next = now.Add(c.env.Config().CompareInterval)
	}
	if !c.env.IsLeader() || c.env.Stopping() || c.env.Err() != nil || !c.env.AppliedOwnTerm() ||
		c.env.Machine().Format() < format.Comparison {
		return
	}
	c.clear()
	r := c.round
	if r == nil {
		if now >= c.next {
			c.ask(now)
		}
		if c.round == nil && c.env.Config().CompareHistory > 0 && now >= c.nextPoint {
			c.askPoint(now)
		}
		return
	}
	if now.Sub(r.sent) >= c.env.ElectionTimeout() {
		c.send(now)
	}
	c.judge() // a member that has not responded may have disconnected
}

// at returns this member's state hash at an entry, if the ring still holds it.
func (c *HashCheck) at(index uint64) (hash uint64, known bool) {
	m := c.past[index%HashRingSize]
	return m.Hash, index > 0 && m.Index == index
}

// answer sends the state hash at an applied entry.
func (c *HashCheck) answer(to port.MemberID, index uint64) {
	c.asker = 0
	w := hashWord{what: hashUnknown, index: index}
	if hash, known := c.at(index); known {
		w.what = hashIs
		w.hash = hash
	}
	c.ports.Network.Send(to, port.Urgent, w.encode())
}

// answerPoint sends the hash of a compaction. It sends nothing if the hash may still be computed;
// the leader then retries.
func (c *HashCheck) answerPoint(to port.MemberID, revision uint64) {
	w := hashWord{what: hashUnknown | ofPoint, index: revision}
	if hash, known := c.points.at(revision); known {
		w.what = hashIs | ofPoint
		w.hash = hash
	} else if c.points.hashing || c.env.Machine().CompactRevision() < int64(revision) {
		return
	}
	c.ports.Network.Send(to, port.Urgent, w.encode())
}

// giveUp halts this member, whose hash differs from the majority's.
func (c *HashCheck) giveUp(point bool, index, own, right uint64) {
	c.env.Halt(fmt.Errorf("%w: at %s %d its hash is %016x, and a majority of the members has %016x",
		ErrDiffers, placeWord(point), index, own, right))
}

// ask starts a round at the last applied entry, unless that entry is already verified.
func (c *HashCheck) ask(now port.Instant) {
	index, _ := c.env.Machine().Applied()
	if index == c.level {
		return
	}
	c.compare(now, false, index, c.env.Machine().StateHash())
}

// askPoint starts a round at the last hashed compaction, unless it is already verified.
func (c *HashCheck) askPoint(now port.Instant) {
	if len(c.points.known) == 0 {
		return
	}
	revision := uint64(c.points.known[len(c.points.known)-1].Revision)
	if revision != c.levelPoint {
		own, _ := c.points.at(revision)
		c.compare(now, true, revision, own)
	}
}

// compare starts a round. own is the leader's hash.
func (c *HashCheck) compare(now port.Instant, point bool, index, own uint64) {
	c.round = &comparison{
		point:   point,
		index:   index,
		begun:   now,
		said:    map[uint64]uint64{uint64(c.env.ID()): own},
		without: map[uint64]bool{},
		accused: map[uint64]bool{},
	}
	c.send(now)
	c.judge()
}

// send sends the round's request to each member that has not responded.
func (c *HashCheck) send(now port.Instant) {
	c.round.sent = now
	for _, id := range c.everybody() {
		if _, said := c.round.said[id]; !said && !c.round.without[id] {
			request := c.round.word(hashAsked, 0)
			c.ports.Network.Send(port.MemberID(id), port.Urgent, request.encode())
		}
	}
}

// everybody returns the voters, followed by the learners.
func (c *HashCheck) everybody() []uint64 {
	return slices.Concat(c.env.ConfState().GetVoters(), c.env.ConfState().GetLearners())
}

// hear records a response in the current round.
func (c *HashCheck) hear(from uint64, w hashWord) {
	r := c.round
	if r == nil || r.index != w.index || r.point != (w.what&ofPoint != 0) ||
		!slices.Contains(c.everybody(), from) {
		return // stale
	}
	if w.what&^ofPoint == hashIs {
		r.said[from] = w.hash
	} else {
		r.without[from] = true
	}
	c.judge()
}

var (
	markDiffers   = mark.Rare("a member's state is found to differ from that of the majority")
	markUndecided = mark.Staged("the members' states differ, and no majority says which is right")
)

// judge compares the responses so far. It ends the round once all connected members have
// responded, or on a timeout.
func (c *HashCheck) judge() {
	r := c.round
	all := c.everybody()
	right, decided := c.majority()
	equal := 0
	waiting := false
	for _, id := range all {
		hash, said := r.said[id]
		switch {
		case !said:
			waiting = waiting ||
				!r.without[id] && c.ports.Network.ConnectedFor(port.MemberID(id)) > 0
		case decided && hash == right:
			equal++
		case decided && !r.accused[id]:
			r.accused[id] = true
			c.accuse(id, hash, right)
			if c.env.Err() != nil {
				return
			}
		}
	}
	switch {
	case equal < len(all):
	case r.point:
		c.levelPoint = r.index
	default:
		c.level = r.index
	}
	patience := comparisonIntervals * c.env.Config().CompareInterval
	if r.point {
		patience = c.env.Config().CompareInterval // a later round checks the revision again
	}
	now := c.env.Now()
	if !waiting || now.Sub(r.begun) >= patience+c.env.ElectionTimeout() {
		if !decided {
			c.undecided()
		}
		c.round = nil
		if r.point {
			c.nextPoint = now.Add(c.env.Config().CompareHistory)
		} else {
			c.next = now.Add(c.env.Config().CompareInterval)
		}
	}
}

// majority returns the hash that more than half of the voters have reported, if there is one.
func (c *HashCheck) majority() (right uint64, decided bool) {
	voters := c.env.ConfState().GetVoters()
	for _, one := range voters {
		hash, said := c.round.said[one]
		have := 0
		for _, id := range voters {
			if other, there := c.round.said[id]; there && other == hash {
				have++
			}
		}
		if said && 2*have > len(voters) {
			return hash, true
		}
	}
	return 0, false
}

// undecided handles a round that ends without a majority. It logs an error if the reported hashes
// differ, and also raises the alarm if all voters have responded.
func (c *HashCheck) undecided() {
	r := c.round
	voters := c.env.ConfState().GetVoters()
	answers := 0
	differ := false
	for _, id := range voters {
		if hash, said := r.said[id]; said {
			answers++
			differ = differ || hash != r.said[uint64(c.env.ID())]
		}
	}
	switch {
	case !differ:
	case answers < len(voters):
		c.env.Log(port.Error, "state hashes of members differ, and the members needed for a "+
			"majority are not responding: start them",
			"index", r.index, "answers", answers, "voters", len(voters))
	default:
		markUndecided.Hit()
		c.env.Log(port.Error, "state hashes of members differ, and no majority agrees: the "+
			"cluster rejects writes. Remove the members that you trust least, then clear the "+
			"alarm (`detcdctl alarm disarm`). See docs/corruption.md#no-majority",
			"index", r.index, "voters", len(voters))
		c.raise(0, func() {})
	}
}

// accuse raises the alarm for a member whose hash differs from the majority's, and makes it exit.
func (c *HashCheck) accuse(id, hash, right uint64) {
	markDiffers.Hit()
	r := c.round
	c.env.Log(port.Error, "a member's state hash differs from the majority's; that member will "+
		"exit and must be replaced", "member", port.MemberID(id), placeWord(r.point), r.index,
		"hash", fmt.Sprintf("%016x", hash), "right-hash", fmt.Sprintf("%016x", right))
	if id != uint64(c.env.ID()) {
		mismatch := r.word(hashRight, right)
		c.ports.Network.Send(port.MemberID(id), port.Urgent, mismatch.encode())
		c.raise(id, func() {})
		return
	}
	c.raise(id, func() { c.giveUp(r.point, r.index, hash, right) })
}

// raise raises the CORRUPT alarm for a member, or for the whole cluster if id is 0. It calls done
// once the alarm is active or the proposal has failed.
func (c *HashCheck) raise(id uint64, done func()) {
	if c.env.Machine().Corrupt(id) {
		done()
		return
	}
	c.alarm(pb.AlarmRequest_ACTIVATE, id, done)
}

var markAlarmOutlived = mark.Staged(
	"the alarm for corruption ends, as the member that it names was replaced")

// clear clears the CORRUPT alarms of removed members, one at a time.
func (c *HashCheck) clear() {
	if c.proposing {
		return
	}
	for _, id := range c.env.Machine().CorruptMembers() {
		if id != 0 && c.env.Machine().Removed(id) {
			markAlarmOutlived.Hit()
			c.proposing = true
			c.alarm(pb.AlarmRequest_DEACTIVATE, id, func() { c.proposing = false })
			return
		}
	}
}

func (c *HashCheck) alarm(action pb.AlarmRequest_AlarmAction, id uint64, done func()) {
	request := &pb.InternalRaftRequest{
		Alarm: &pb.AlarmRequest{Action: action, MemberID: id, Alarm: pb.AlarmType_CORRUPT},
	}
	c.propose(request, func(core.Applied, error) { done() })
}

// comparison is one round of hash requests. Its maps are keyed by member id, and never iterated.
type comparison struct {
	// point is set if the round compares compaction hashes. index is then a revision.
	point bool
	index uint64
	begun port.Instant
	sent  port.Instant
	// said holds the reported hashes.
	said map[uint64]uint64
	// without holds the members that no longer have the hash.
	without map[uint64]bool
	// accused holds the members whose hash was found to be wrong.
	accused map[uint64]bool
}

// word returns a message for this round.
func (r *comparison) word(what byte, hash uint64) hashWord {
	if r.point {
		what |= ofPoint
	}
	return hashWord{what: what, index: r.index, hash: hash}
}

// placeWord names the unit of a round's index, for logs and errors.
func placeWord(point bool) string {
	if point {
		return "revision"
	}
	return "entry"
}

// The operations of a hashWord.
const (
	hashAsked   byte = iota // requests the hash at index
	hashIs                  // reports the hash
	hashUnknown             // reports that the sender no longer has the hash
	hashRight               // carries the majority's hash, which differs from the receiver's

	// ofPoint is set in an operation if index is a compaction revision. Builds that do not know
	// the flag do not respond.
	ofPoint = 1 << 7
)

// hashWord is a peer message of the hash check. Numbers are little-endian:
//
//	wire.KindHash (1) | operation (1) | index (8) | hash (8)
type hashWord struct {
	what        byte
	index, hash uint64
}

const hashWordBytes = 1 + 1 + 2*8

func (w hashWord) encode() []byte {
	b := append(make([]byte, 0, hashWordBytes), wire.KindHash, w.what)
	b = binary.LittleEndian.AppendUint64(b, w.index)
	return binary.LittleEndian.AppendUint64(b, w.hash)
}

func decodeHashWord(b []byte) (hashWord, error) {
	if len(b) < hashWordBytes {
		return hashWord{}, wire.ErrShortMessage
	}
	return hashWord{
		what:  b[1],
		index: binary.LittleEndian.Uint64(b[2:]),
		hash:  binary.LittleEndian.Uint64(b[10:]),
	}, nil
}
