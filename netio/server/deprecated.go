package server

import (
	"github.com/detcd/detcd/netio/atrest"
	"github.com/detcd/detcd/netio/server/secrets"
	"github.com/detcd/detcd/node/backup"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
)

// Recovery has moved.
//
// Deprecated: Use atrest.Recovery.
type Recovery = atrest.Recovery

// Restoration has moved.
//
// Deprecated: Use atrest.Restoration.
type Restoration = atrest.Restoration

// Restored has moved.
//
// Deprecated: Use atrest.Restored.
type Restored = atrest.Restored

// WindingBack has moved.
//
// Deprecated: Use atrest.WindingBack.
type WindingBack = atrest.WindingBack

// BackupStatus has moved.
//
// Deprecated: Use atrest.BackupStatus.
func BackupStatus(path string) (backup.Status, error) {
	return atrest.BackupStatus(path)
}

// ExamineLog has moved.
//
// Deprecated: Use atrest.ExamineLog.
func ExamineLog(dataDir, walDir string, opts wal.Examination) (*wal.Summary, error) {
	return atrest.ExamineLog(dataDir, walDir, opts)
}

// ReadBackup has moved.
//
// Deprecated: Use atrest.ReadBackup.
func ReadBackup(path string) (*statemachine.View, error) {
	return atrest.ReadBackup(path)
}

// ReadDataDir has moved.
//
// Deprecated: Use atrest.ReadDataDir.
func ReadDataDir(dataDir, walDir string, certain bool, others ...string) (*offline.Held, error) {
	return atrest.ReadDataDir(dataDir, walDir, certain, others...)
}

// Recover has moved.
//
// Deprecated: Use atrest.Recover.
func Recover(opts Recovery) (offline.Recovered, error) {
	return atrest.Recover(opts)
}

// RestoreBackup has moved.
//
// Deprecated: Use atrest.RestoreBackup.
func RestoreBackup(opts Restoration) (Restored, error) {
	return atrest.RestoreBackup(opts)
}

// Verify has moved.
//
// Deprecated: Use atrest.Verify.
func Verify(dataDir, walDir string) (*offline.Verified, error) {
	return atrest.Verify(dataDir, walDir)
}

// WindBack has moved.
//
// Deprecated: Use atrest.WindBack.
func WindBack(opts WindingBack) (offline.Recovered, error) {
	return atrest.WindBack(opts)
}

// CheckAuthToken validates a value of --auth-token.
//
// Deprecated: Use secrets.NewTokens.
func CheckAuthToken(text string) error {
	_, err := secrets.NewTokens(text, 0, 0)
	return err
}
