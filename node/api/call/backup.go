package call

import (
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/inspectpb"
)

// BackupState summarizes the state for a restore drill (Backup.State). It is linearizable, so it
// includes every entry that the cluster uploaded before the call.
var BackupState = Unary[*inspectpb.BackupStateRequest, *inspectpb.BackupState]{
	Method:    inspectpb.Backup_State_FullMethodName,
	Begin:     beginLinearized[*inspectpb.BackupStateRequest],
	Authorize: requireAdmin[*inspectpb.BackupStateRequest],
	Finish: func(_ *inspectpb.BackupStateRequest, o Outcome) (*inspectpb.BackupState, error) {
		return node.BackupStateOf(o.View), nil
	},
}
