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

// Holdings are what a member that does not run has on its disks.
type Holdings struct {
	Remains
	// State is the state as of the last entry of Remains.
	State *statemachine.View
	state *replay
}

// Read reads what a member's disks hold, and changes nothing there. With certain, only those entries count that are certain to be committed: the member knew them to be, or it needs nobody else for that. Of ports it
// uses the disks. Its errors are those of Open.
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
	c, all := &replayer{config: config, ports: ports}, r.recovered.Entries
	if committedOnly {
		r.recovered.Entries = slices.DeleteFunc(slices.Clone(all), func(e *raftpb.Entry) bool { return e.GetIndex() > r.recovered.HardState.GetCommit() })
	}
	r.replay, err = c.replayLog(r.recovered)
	if err == nil && len(r.recovered.Entries) < len(all) && hasSingleVoter(r.machine.Members()) {
		for _, e := range all[len(r.recovered.Entries):] {
			if err = c.config.CheckReadable([]*raftpb.Entry{e}); err == nil {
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

// Close closes the files in which the state has values.
func (h *Holdings) Close() { h.state.close() }

// Loss reads all values, and returns those that are damaged. An error says that it can't tell.
func (h *Holdings) Loss() (statemachine.Loss, error) { return h.state.findLostValues() }

// Whole refuses a state that has lost values with a LostError. With drop, State does without them
// from now on, and Dropped names them.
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

// Alone is the whole state as that of a cluster with one member, after the first entry of a log. That entry adds the member. State must not be used any more.
func (h *Holdings) Alone(self uint64) (*statemachine.View, error) {
	members, confState, err := h.newMembership(self, Refounding{})
	if err != nil {
		return nil, err
	}
	h.state.machine.Refound(members, node.EncodeConfState(confState))
	h.state.machine.Rebase(1, 1)
	return h.state.machine.Publish(), nil
}

// Check adds up anew what the state keeps a running account of. No value may be lost. An error means that the memory of this machine, or the software, is at fault.
func (h *Holdings) Check() error {
	if recorded, scanned := h.State.StateHash(), h.State.ScanStateHash(); recorded != scanned {
		return fmt.Errorf("%w: the recorded state hash is %016x, but the recomputed hash is %016x", wal.ErrCorrupt, recorded, scanned)
	}
	if recorded, _ := h.State.Sizes(); recorded != h.state.machine.Recount() {
		return fmt.Errorf("%w: the recorded state size is %d bytes, but the recomputed size is %d", wal.ErrCorrupt, recorded, h.state.machine.Recount())
	}
	return nil
}

// checkSnapshot reads a snapshot to its end, and makes a state of it: all checksums, the order of what is in it, and its hashes must be right. It must be of this member. It changes nothing.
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
