package integrity

import (
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// ErrDiffers halts a member whose state differs from the majority's at the same entry. The cause is
// faulty memory, a faulty disk or a bug, so the member's responses cannot be trusted.
var ErrDiffers = errors.New("the state of this member is corrupt")

const (
	// HashRingSize is the number of state hashes that a member keeps. It covers the entries that
	// are applied while a request is in transit.
	HashRingSize = 1024
	// roundTimeoutIntervals is how long the leader waits for a member that has not applied the
	// requested entry, in units of Config.CompareInterval.
	roundTimeoutIntervals = 10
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
type HashCheck struct {
	core.NopTask
	env         *core.Env
	ports       *Ports
	compactions *CompactionHashes
	// propose is core.Proposer.ProposeInTerm.
	propose func(request *pb.InternalRaftRequest, done func(core.Applied, error))

	// ring holds the state hashes of the latest applied entries, by index modulo HashRingSize.
	ring [HashRingSize]core.IndexedHash
	// requester, unless 0, waits for the hash at requestedIndex, which is not applied yet.
	requester      port.MemberID
	requestedIndex uint64

	// round is the leader's current round, or nil.
	round *hashRound
	// nextStateAt is when the next round on state hashes is due.
	nextStateAt port.Instant
	// verifiedIndex is the last entry at which all members had the same hash.
	verifiedIndex uint64
	// nextHistoryAt is when the next round on compaction hashes is due.
	nextHistoryAt port.Instant
	// verifiedRevision is the last compaction revision at which all members had the same hash.
	verifiedRevision uint64
	// clearing is set while a proposal to clear an alarm is in flight.
	clearing bool
}

// NewHashCheck returns the task that compares the members' hashes.
func NewHashCheck(
	env *core.Env, ports *Ports, p core.Proposer, compactions *CompactionHashes,
) *HashCheck {
	return &HashCheck{env: env, ports: ports, propose: p.ProposeInTerm, compactions: compactions}
}

// Invalidate causes another comparison even if no entry was applied since the last one.
func (c *HashCheck) Invalidate() { c.verifiedIndex = 0 }

// Record stores the state hash at the entry that was just applied, or at which a state was loaded.
func (c *HashCheck) Record(m core.IndexedHash) {
	c.ring[m.Index%HashRingSize] = m
	if c.requester != 0 && m.Index >= c.requestedIndex {
		c.respondState(c.requester, c.requestedIndex)
	}
}

// Receive handles a message of kind wire.KindHash.
func (c *HashCheck) Receive(from port.MemberID, payload []byte) error {
	m, err := decodeHashMessage(payload)
	if err != nil {
		return err
	}
	switch m.op {
	case hashReq:
		if applied, _ := c.env.Machine().Applied(); applied < m.index {
			c.requester = from
			c.requestedIndex = m.index
			return nil
		}
		c.respondState(from, m.index)
	case hashReq | historyFlag:
		c.respondHistory(from, m.index)
	case hashResp, hashUnknown, hashResp | historyFlag, hashUnknown | historyFlag:
		c.handleResponse(uint64(from), m)
	case hashMismatch:
		if hash, known := c.Lookup(m.index); known && hash != m.hash {
			c.halt(false, m.index, hash, m.hash)
		}
	case hashMismatch | historyFlag:
		if hash, known := c.compactions.lookup(m.index); known && hash != m.hash {
			c.halt(true, m.index, hash, m.hash)
		}
	}
	return nil
}

// BeginTerm abandons the round and the proposal of the previous term.
func (c *HashCheck) BeginTerm(uint64) {
	c.round = nil
	c.clearing = false
}

// Tick makes the leader start a round that is due, or resend the requests of the current one.
func (c *HashCheck) Tick(now port.Instant) {
	if c.nextStateAt == 0 {
		c.nextStateAt = now.Add(c.env.Config().CompareInterval)
	}
	if !c.env.IsLeader() || c.env.Stopping() || c.env.Err() != nil || !c.env.AppliedOwnTerm() {
		return
	}
	c.clearStaleAlarms()
	r := c.round
	if r == nil {
		if now >= c.nextStateAt {
			c.maybeStartStateRound(now)
		}
		if c.round == nil && c.env.Config().CompareHistory > 0 && now >= c.nextHistoryAt {
			c.maybeStartHistoryRound(now)
		}
		return
	}
	if now.Sub(r.sentAt) >= c.env.ElectionTimeout() {
		c.sendRequests(now)
	}
	c.evaluate() // a member that has not responded may have disconnected
}

// Lookup returns this member's state hash at an entry, if the ring still holds it.
func (c *HashCheck) Lookup(index uint64) (hash uint64, known bool) {
	m := c.ring[index%HashRingSize]
	return m.Hash, index > 0 && m.Index == index
}

// respondState sends the state hash at an applied entry.
func (c *HashCheck) respondState(to port.MemberID, index uint64) {
	c.requester = 0
	m := hashMessage{op: hashUnknown, index: index}
	if hash, known := c.Lookup(index); known {
		m.op = hashResp
		m.hash = hash
	}
	c.ports.Network.Send(to, port.Urgent, m.encode())
}

// respondHistory sends the hash of a compaction. It sends nothing if the hash may still be
// computed; the leader then retries.
func (c *HashCheck) respondHistory(to port.MemberID, revision uint64) {
	m := hashMessage{op: hashUnknown | historyFlag, index: revision}
	if hash, known := c.compactions.lookup(revision); known {
		m.op = hashResp | historyFlag
		m.hash = hash
	} else if c.compactions.hashing || c.env.Machine().CompactRevision() < int64(revision) {
		return
	}
	c.ports.Network.Send(to, port.Urgent, m.encode())
}

// halt halts this member, whose hash differs from the majority's.
func (c *HashCheck) halt(history bool, index, own, want uint64) {
	c.env.Halt(fmt.Errorf("%w: at %s %d its hash is %016x, and a majority of the members has %016x",
		ErrDiffers, indexUnit(history), index, own, want))
}

// maybeStartStateRound starts a round at the last applied entry, unless it is verified.
func (c *HashCheck) maybeStartStateRound(now port.Instant) {
	index, _ := c.env.Machine().Applied()
	if index == c.verifiedIndex {
		return
	}
	c.startRound(now, false, index, c.env.Machine().StateHash())
}

// maybeStartHistoryRound starts a round at the last hashed compaction, unless it is verified.
func (c *HashCheck) maybeStartHistoryRound(now port.Instant) {
	if len(c.compactions.known) == 0 {
		return
	}
	revision := uint64(c.compactions.known[len(c.compactions.known)-1].Revision)
	if revision != c.verifiedRevision {
		own, _ := c.compactions.lookup(revision)
		c.startRound(now, true, revision, own)
	}
}

// startRound starts a round. own is the leader's hash.
func (c *HashCheck) startRound(now port.Instant, history bool, index, own uint64) {
	c.round = &hashRound{
		history:   history,
		index:     index,
		startedAt: now,
		hashes:    map[uint64]uint64{uint64(c.env.ID()): own},
		unknown:   map[uint64]bool{},
		corrupt:   map[uint64]bool{},
	}
	c.sendRequests(now)
	c.evaluate()
}

// sendRequests sends the round's request to each member that has not responded.
func (c *HashCheck) sendRequests(now port.Instant) {
	c.round.sentAt = now
	for _, id := range c.members() {
		if _, ok := c.round.hashes[id]; !ok && !c.round.unknown[id] {
			request := c.round.message(hashReq, 0)
			c.ports.Network.Send(port.MemberID(id), port.Urgent, request.encode())
		}
	}
}

// members returns the voters, followed by the learners.
func (c *HashCheck) members() []uint64 {
	return slices.Concat(c.env.ConfState().GetVoters(), c.env.ConfState().GetLearners())
}

// handleResponse records a response in the current round.
func (c *HashCheck) handleResponse(from uint64, m hashMessage) {
	r := c.round
	if r == nil || r.index != m.index || r.history != (m.op&historyFlag != 0) ||
		!slices.Contains(c.members(), from) {
		return // stale
	}
	if m.op&^historyFlag == hashResp {
		r.hashes[from] = m.hash
	} else {
		r.unknown[from] = true
	}
	c.evaluate()
}

var (
	markHashMismatch = mark.Rare("a member's state hash differs from the majority's")
	markNoMajority   = mark.Staged("the members' state hashes differ, and none has a majority")
)

// evaluate compares the responses so far. It ends the round once all connected members have
// responded, or on a timeout.
func (c *HashCheck) evaluate() {
	r := c.round
	all := c.members()
	want, decided := c.majority()
	equal := 0
	waiting := false
	for _, id := range all {
		hash, ok := r.hashes[id]
		switch {
		case !ok:
			waiting = waiting ||
				!r.unknown[id] && c.ports.Network.ConnectedFor(port.MemberID(id)) > 0
		case decided && hash == want:
			equal++
		case decided && !r.corrupt[id]:
			r.corrupt[id] = true
			c.handleMismatch(id, hash, want)
			if c.env.Err() != nil {
				return
			}
		}
	}
	switch {
	case equal < len(all):
	case r.history:
		c.verifiedRevision = r.index
	default:
		c.verifiedIndex = r.index
	}
	timeout := roundTimeoutIntervals * c.env.Config().CompareInterval
	if r.history {
		timeout = c.env.Config().CompareInterval // a later round checks the revision again
	}
	now := c.env.Now()
	if !waiting || now.Sub(r.startedAt) >= timeout+c.env.ElectionTimeout() {
		if !decided {
			c.handleNoMajority()
		}
		c.round = nil
		if r.history {
			c.nextHistoryAt = now.Add(c.env.Config().CompareHistory)
		} else {
			c.nextStateAt = now.Add(c.env.Config().CompareInterval)
		}
	}
}

// majority returns the hash that more than half of the voters have reported, if there is one.
func (c *HashCheck) majority() (want uint64, decided bool) {
	voters := c.env.ConfState().GetVoters()
	for _, voter := range voters {
		hash, ok := c.round.hashes[voter]
		count := 0
		for _, id := range voters {
			if other, found := c.round.hashes[id]; found && other == hash {
				count++
			}
		}
		if ok && 2*count > len(voters) {
			return hash, true
		}
	}
	return 0, false
}

// handleNoMajority handles a round that ends without a majority. It logs an error if the reported
// hashes differ, and also raises the alarm if all voters have responded.
func (c *HashCheck) handleNoMajority() {
	r := c.round
	voters := c.env.ConfState().GetVoters()
	responses := 0
	differ := false
	for _, id := range voters {
		if hash, ok := r.hashes[id]; ok {
			responses++
			differ = differ || hash != r.hashes[uint64(c.env.ID())]
		}
	}
	switch {
	case !differ:
	case responses < len(voters):
		c.env.Log(port.Error, "state hashes of members differ, and the members needed for a "+
			"majority are not responding: start them",
			"index", r.index, "answers", responses, "voters", len(voters))
	default:
		markNoMajority.Hit()
		c.env.Log(port.Error, "state hashes of members differ, and no majority agrees: the "+
			"cluster rejects writes. Remove the members that you trust least, then clear the "+
			"alarm (`detcdctl alarm disarm`). See docs/corruption.md#no-majority",
			"index", r.index, "voters", len(voters))
		c.raiseAlarm(0, func() {})
	}
}

// handleMismatch raises the alarm for a member with a wrong hash, and makes it exit.
func (c *HashCheck) handleMismatch(id, hash, want uint64) {
	markHashMismatch.Hit()
	r := c.round
	c.env.Log(port.Error, "a member's state hash differs from the majority's; that member will "+
		"exit and must be replaced", "member", port.MemberID(id), indexUnit(r.history), r.index,
		"hash", fmt.Sprintf("%016x", hash), "right-hash", fmt.Sprintf("%016x", want))
	if id != uint64(c.env.ID()) {
		mismatch := r.message(hashMismatch, want)
		c.ports.Network.Send(port.MemberID(id), port.Urgent, mismatch.encode())
		c.raiseAlarm(id, func() {})
		return
	}
	c.raiseAlarm(id, func() { c.halt(r.history, r.index, hash, want) })
}

// raiseAlarm raises the CORRUPT alarm for a member, or for the whole cluster if id is 0. It calls
// done once the alarm is active or the proposal has failed.
func (c *HashCheck) raiseAlarm(id uint64, done func()) {
	if c.env.Machine().Corrupt(id) {
		done()
		return
	}
	c.proposeAlarm(pb.AlarmRequest_ACTIVATE, id, done)
}

var markAlarmCleared = mark.Staged("the CORRUPT alarm of a removed member is cleared")

// clearStaleAlarms clears the CORRUPT alarms of removed members, one at a time.
func (c *HashCheck) clearStaleAlarms() {
	if c.clearing {
		return
	}
	for _, id := range c.env.Machine().CorruptMembers() {
		if id != 0 && c.env.Machine().Removed(id) {
			markAlarmCleared.Hit()
			c.clearing = true
			c.proposeAlarm(pb.AlarmRequest_DEACTIVATE, id, func() { c.clearing = false })
			return
		}
	}
}

func (c *HashCheck) proposeAlarm(action pb.AlarmRequest_AlarmAction, id uint64, done func()) {
	request := &pb.InternalRaftRequest{
		Alarm: &pb.AlarmRequest{Action: action, MemberID: id, Alarm: pb.AlarmType_CORRUPT},
	}
	c.propose(request, func(core.Applied, error) { done() })
}

// hashRound is one round of hash requests. Its maps are keyed by member id, and never iterated.
type hashRound struct {
	// history is set if the round compares compaction hashes. index is then a revision.
	history   bool
	index     uint64
	startedAt port.Instant
	sentAt    port.Instant
	// hashes holds the reported hashes.
	hashes map[uint64]uint64
	// unknown holds the members that no longer have the hash.
	unknown map[uint64]bool
	// corrupt holds the members whose hash was found to be wrong.
	corrupt map[uint64]bool
}

// message returns a message for this round.
func (r *hashRound) message(op byte, hash uint64) hashMessage {
	if r.history {
		op |= historyFlag
	}
	return hashMessage{op: op, index: r.index, hash: hash}
}

// indexUnit names the unit of a round's index, for logs and errors.
func indexUnit(history bool) string {
	if history {
		return "revision"
	}
	return "entry"
}
