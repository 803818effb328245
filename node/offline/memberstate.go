package offline

import (
	"bytes"
	"fmt"
	"math"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
)

// Holdings is the replayed state of a stopped member.
type Holdings struct {
	Remains
	// State is the view as of Remains.Index.
	State *statemachine.View
	state *replay
}

// Read replays a member's snapshot and WAL without modifying them. With committedOnly, it applies
// only entries that are known to be committed: those up to the commit index, or all if there is a
// single voter. It returns the errors of node.Open.
func Read(config node.Config, ports node.Ports, committedOnly bool) (*Holdings, error) {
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
	return &Holdings{Remains: r.summary(), state: r.replay, State: r.machine.Publish()}, nil
}

// Close closes the state's value files.
func (h *Holdings) Close() { h.state.close() }

// Loss reads all values, and returns the damaged ones. An error means that the result is unknown.
func (h *Holdings) Loss() (statemachine.Loss, error) { return h.state.findLostValues() }

// Whole checks that no value is lost, and otherwise returns a LostError. With drop, it instead
// removes the lost values from State, and lists them in Dropped.
func (h *Holdings) Whole(drop bool) (err error) {
	h.Dropped, err = h.state.checkOrDropLost(drop)
	h.State = h.state.machine.Publish()
	h.Revision = h.State.Revision()
	return err
}

func hasSingleVoter(members []statemachine.MemberInfo) bool {
	voters := 0
	for _, m := range members {
		if m.Votes() {
			voters++
		}
	}
	return voters == 1
}

// Alone converts the state to that of a single-member cluster at index 1, whose entry adds the
// member. State must not be used afterwards.
func (h *Holdings) Alone(self uint64) (*statemachine.View, error) {
	members, confState, err := h.newMembership(self, Refounding{})
	if err != nil {
		return nil, err
	}
	h.state.machine.Refound(members, node.EncodeConfState(confState))
	h.state.machine.Rebase(1, 1)
	return h.state.machine.Publish(), nil
}

// Check recomputes the state's running hash and size. It requires that no value is lost. An error
// indicates faulty memory or a bug.
func (h *Holdings) Check() error {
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
func checkSnapshot(config node.Config, ports node.Ports, info snapshot.Info) error {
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
