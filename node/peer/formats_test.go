package peer

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// formatRecorder is a network that records which version its peers must read.
type formatRecorder struct {
	port.Network
	needs format.Version
}

func (r *formatRecorder) SetFormats(f port.Formats) { r.needs = f.Needs }

func TestFormats_AnEarlierUpgradeOutlivesAnOverwrittenOne(t *testing.T) {
	markUpgradeOverwritten.Expect(t)
	owner := core.NewOwner(core.Config{KnownFormat: format.Newest}, nil, nil, false, nil)
	owner.SetMachine(statemachine.New())
	network := &formatRecorder{}
	f := &Formats{env: &owner.Env, ports: &Ports{Network: network}}
	f.origin = func() uint32 { return 0 }
	upgrade := func(index uint64, to format.Version) *raftpb.Entry {
		e := logentry.Proposal{Raise: to}
		return &raftpb.Entry{Index: &index, Data: e.Encode(format.Oldest)}
	}
	f.Recover([]*raftpb.Entry{upgrade(5, format.ProposalHeaders), upgrade(6, format.Newest)})

	for _, step := range []struct {
		index uint64 // of a new leader's empty entry
		want  format.Version
	}{{7, format.Newest}, {6, format.ProposalHeaders}, {5, format.Oldest}} {
		f.NoteEntries([]*raftpb.Entry{{Index: &step.index}})
		if network.needs != step.want {
			t.Errorf("after entry %d peers need version %d, want %d", step.index, network.needs,
				step.want)
		}
	}
}
