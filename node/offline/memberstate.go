package offline

import (
	"bytes"
	"fmt"
	"math"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// ReplayedState is the replayed state of a stopped member.
type ReplayedState struct {
	DataSummary
	// State is the view as of DiskContents.Index.
	State *statemachine.View
	state *replay
	// These are for Survey.
	terms    []wal.LogEnd
	restored bool
}

// Read replays a member's snapshot and WAL without modifying them. With committedOnly, it applies
// only entries that are known to be committed: those up to the commit index, or all if there is a
// single voter. It returns the errors of node.Open.
func Read(config core.Config, ports node.Ports, committedOnly bool) (*ReplayedState, error) {
	config, err := config.WithDefaults()
	if err != nil {
		return nil, err
	}
	pendingWAL, err := node.ReadLog(config, ports)
	if err != nil {
		return nil, err
	}
	r := &replayedMember{recovered: pendingWAL.Recovered()}
	if err := pendingWAL.Close(); err != nil {
		return nil, err
	}
	re, all := &replayer{config: config, ports: ports}, r.recovered.Entries
	if committedOnly {
		r.recovered.Entries = slices.DeleteFunc(slices.Clone(all), func(e *raftpb.Entry) bool { return e.GetIndex() > r.recovered.HardState.GetCommit() })
	}
	r.replay, err = re.replayLog(r.recovered)
	if err == nil && len(r.recovered.Entries) < len(all) && hasSingleVoter(r.machine.Members()) {
		for _, e := range all[len(r.recovered.Entries):] {
			if err = re.config.CheckReadable([]*raftpb.Entry{e}); err == nil {
				err = r.apply(e, math.MaxInt64)
			}
			if err != nil {
				r.close()
				break
			}
		}
	}
	if err != nil {
		return nil, err
	}
	base, _ := membership.BaseOf(r.recovered)
	return &ReplayedState{DataSummary: r.summary(), state: r.replay, State: r.machine.Publish(),
		terms: termsOf(r.recovered), restored: base != 0}, nil
}

// Close closes the state's value files.
func (h *ReplayedState) Close() { h.state.close() }

// Loss reads all values, and returns the damaged ones. An error means that the result is unknown.
func (h *ReplayedState) Loss() (statemachine.Loss, error) { return h.state.findLostValues() }

// CheckComplete checks that no value is lost, and otherwise returns a LostError. With drop, it
// instead removes the lost values from State, and lists them in Dropped.
func (h *ReplayedState) CheckComplete(drop bool) (err error) {
	h.Dropped, err = h.state.checkOrDropLost(drop)
	h.State = h.state.machine.Publish()
	h.Revision = h.State.Revision()
	return err
}

func hasSingleVoter(members []logentry.MemberInfo) bool {
	voters := 0
	for _, m := range members {
		if m.Votes() {
			voters++
		}
	}
	return voters == 1
}

// ToSingleMember converts the state to that of a single-member cluster at index 1, whose entry adds
// the member. State must not be used afterwards.
func (h *ReplayedState) ToSingleMember(self uint64) (*statemachine.View, error) {
	members, confState, err := h.newMembership(self, NewClusterOptions{})
	if err != nil {
		return nil, err
	}
	h.state.machine.RecoverAsNew(members, core.EncodeConfState(confState))
	h.state.machine.Rebase(1, 1)
	return h.state.machine.Publish(), nil
}

// Check recomputes the state's running hash and size. It requires that no value is lost. An error
// indicates faulty memory or a bug.
func (h *ReplayedState) Check() error {
	if recorded, scanned := h.State.StateHash(), h.State.ScanStateHash(); recorded != scanned {
		return fmt.Errorf("%w: the recorded state hash is %016x, but the recomputed hash is %016x", wal.ErrCorrupt, recorded, scanned)
	}
	if recorded, _ := h.State.Sizes(); recorded != h.state.machine.Recount() {
		return fmt.Errorf("%w: the recorded state size is %d bytes, but the recomputed size is %d", wal.ErrCorrupt, recorded, h.state.machine.Recount())
	}
	return nil
}

// checkSnapshot loads a whole snapshot, and verifies its checksums, record order, hashes and member
// identity. It modifies nothing.
func checkSnapshot(config core.Config, ports node.Ports, info snapshot.Info) error {
	config, err := config.WithDefaults()
	if err != nil {
		return err
	}
	r, err := snapshot.Open(ports.SnapshotDisk, info.Index, info.Term)
	if err != nil {
		return err
	}
	mark, id := r.Mark(), r.Identity()
	if err := r.Close(); err != nil {
		return err
	}
	if id != config.Identity() {
		return fmt.Errorf("%w: %s belongs to cluster %x member %x, not cluster %x member %x", wal.ErrIdentity, info.Name, id.Cluster, id.Member, config.ClusterID, uint64(config.ID))
	}
	state, err := (&replayer{config: config, ports: ports}).replayFrom(info)
	if err != nil {
		return err
	}
	defer state.close()
	if !bytes.Equal(state.machine.Published().ConfState(), mark.ConfState) {
		return fmt.Errorf("%w: %s has different Raft configurations in its header and its state", wal.ErrCorrupt, info.Name)
	}
	return nil
}
