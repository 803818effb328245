package boot

import (
	"fmt"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/logentry"
)

// forcedName is a file that exists from the first start with --force-new-cluster until a start
// without it. Meanwhile the flag is ignored, so a leftover flag does not remove members that were
// added since.
const (
	forcedName = "FORCED"
	forcedText = "--force-new-cluster was given, and is done. It does nothing until this member was started once without it.\n"
)

const forceAgainAdvice = "To force a new cluster again, start once without --force-new-cluster, and " +
	"then with it (see docs/offline.md#force-a-new-cluster)"

// forceIgnored reports whether --force-new-cluster is given, but already applied.
func (s *Start) forceIgnored() bool {
	return s.ForceNewCluster && s.FileSystem.Exists(s.metadataPath(forcedName))
}

// rearmForce lets the next --force-new-cluster apply, if this start lacks the flag. It precedes all
// refusals, since forcing resolves some of them.
func (s *Start) rearmForce() error {
	if path := s.metadataPath(forcedName); !s.ForceNewCluster && s.FileSystem.Exists(path) {
		return s.FileSystem.Remove(path)
	}
	return nil
}

// forceNewCluster applies --force-new-cluster: it removes all other members before the start.
func (s *Start) forceNewCluster(c *core.Config, ports node.Ports) error {
	if s.forceIgnored() {
		s.Logger.Log(port.Warn, "ignoring --force-new-cluster, which an earlier start already "+
			"applied; remove the flag", "advice", forceAgainAdvice)
		c.QuorumAdvice = "This start is ignoring --force-new-cluster. " + forceAgainAdvice
		return nil
	}
	if !s.ForceNewCluster {
		return nil
	}
	result, changed, err := offline.ForceNewCluster(*c, ports)
	if err != nil {
		return fmt.Errorf("--force-new-cluster: %w", err)
	}
	if changed {
		s.Logger.Log(port.Warn, "forced a new cluster with this member as its only member. Its "+
			"data was not compared with the other members', and writes that only they have are "+
			"lost. Remove --force-new-cluster, then add new members",
			"not-compared-with",
			offline.FormatMembers(offline.MembersExcept(result.Members, uint64(c.ID))),
			"cluster-id", fmt.Sprintf("%x", c.ClusterID), "local-member-id", c.ID, "removed-member-ids", otherMemberIDs(result.Members, c.ID),
			"last-entry", result.Index, "known-to-be-committed", result.Committed, "revision", result.Revision)
	} else {
		s.Logger.Log(port.Warn, "--force-new-cluster has no effect: this member is new, or "+
			"already the only member; remove the flag")
	}
	if result.CompactedAt != 0 {
		s.Logger.Log(port.Warn, offline.HeldFormatWarning, "revision", result.CompactedAt)
	}
	if err := s.clearVerdict(); err != nil {
		return err
	}
	return s.WriteNote(forcedName, forcedText)
}

// otherMemberIDs returns the sorted ids of all members but self.
func otherMemberIDs(members []logentry.MemberInfo, self port.MemberID) (ids []string) {
	for _, m := range members {
		if m.ID != uint64(self) {
			ids = append(ids, fmt.Sprintf("%x", m.ID))
		}
	}
	return sorted(ids)
}
