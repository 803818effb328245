package node

import (
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/statemachine"
)

// BackupStateOf summarizes a view in O(1). A restore drill compares the cluster's summary with that
// of the restored state.
func BackupStateOf(v *statemachine.View) *inspectpb.BackupState {
	backup := v.BackupProgress()
	s := &inspectpb.BackupState{Series: backup.History, Written: backup.Written,
		Shipped: backup.Uploaded, Revision: v.Revision()}
	s.Applied, _ = v.Applied()
	s.KeysHash, s.LeasesHash, s.AuthHash = v.PartHashes()
	return s
}
