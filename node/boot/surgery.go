package boot

import (
	"fmt"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// forcedName is a file in the data directory. It is there from the first start with
// --force-new-cluster on, until a start without the flag. While it is there, the flag does nothing.
// So a flag that somebody forgot to drop does not throw out the members that were added since.
const (
	forcedName = "FORCED"
	forcedText = "--force-new-cluster was given, and is done. It does nothing until this member was started once without it.\n"
)

// forceNewCluster makes the member the only one of its cluster, before it starts, if the flag says so.
func (s *Start) forceNewCluster(c node.Config, ports node.Ports) error {
	path := s.notePath(forcedName)
	switch forced := s.Machine.Exists(path); {
	case forced && !s.ForceNewCluster:
		return s.Machine.Remove(path)
	case forced:
		s.Logger.Log(port.Warn, "ignoring --force-new-cluster, which an earlier start already "+
			"applied; remove the flag")
		return nil
	case !s.ForceNewCluster:
		return nil
	}
	left, changed, err := offline.StandAlone(c, ports)
	if err != nil {
		return fmt.Errorf("--force-new-cluster: %w", err)
	}
	if changed {
		s.Logger.Log(port.Warn, "forced a new cluster with this member as its only member. Its "+
			"data was not compared with the other members', and writes that only they have are "+
			"lost. Remove --force-new-cluster, then add new members",
			"not-compared-with", offline.Named(offline.MembersBut(left.Members, uint64(c.ID))),
			"cluster-id", fmt.Sprintf("%x", c.ClusterID), "local-member-id", c.ID, "removed-member-ids", others(left.Members, c.ID),
			"last-entry", left.Index, "known-to-be-committed", left.Committed, "revision", left.Revision)
	} else {
		s.Logger.Log(port.Warn, "--force-new-cluster has no effect: this member is new, or "+
			"already the only member; remove the flag")
	}
	if err := s.clearVerdict(); err != nil {
		return err
	}
	return s.WriteNote(forcedName, forcedText)
}

// others lists the ids of all members but one.
func others(members []statemachine.MemberInfo, self port.MemberID) (ids []string) {
	for _, m := range members {
		if m.ID != uint64(self) {
			ids = append(ids, fmt.Sprintf("%x", m.ID))
		}
	}
	return sorted(ids)
}
