package setup

import (
	"cmp"
	"time"

	"github.com/detcd/detcd/sim/world/prng"
)

// pickBackups enables continuous backup in some runs. Hours and days shrink to seconds, so that a
// run takes many full backups and prunes them.
func (se *Setup) pickBackups() {
	s := prng.New(se.Seed, "backups")
	se.Backups = s.Permille(300)
	if !se.Backups {
		return
	}
	if s.Permille(850) {
		se.Faults["bucket"] = s.Duration(3*time.Second, 25*time.Second)
	}
	if s.Permille(800) {
		se.Node.BackupKeep = s.Duration(time.Second, time.Minute)
	}
	scaler, l := &limitScaler{seed: se.Seed, scaleRate: 750}, &se.Node.Limits
	scale(scaler, "ship interval", &l.UploadInterval, 300*time.Millisecond, 5*time.Second)
	scale(scaler, "survey interval", &l.SurveyInterval, 2*time.Second, time.Minute)
	scale(scaler, "base interval", &l.FullBackupInterval, 8*time.Second, 2*time.Minute)
	files := &se.Node.EtcdSnapshotInterval
	scale(scaler, "snapshot file interval", files, 8*time.Second, 2*time.Minute)
	if prng.New(se.Seed, "no snapshot files").Permille(100) {
		*files = -1
	}
	l.FullBackupAfterBytes = []int64{0, 1, 16 << 10}[s.Intn(3)]
	se.Scaled = append(se.Scaled, scaler.descriptions...)
}

// UploadInterval returns the minimum time between log uploads, with the default applied.
func (se *Setup) UploadInterval() time.Duration {
	return cmp.Or(se.Node.Limits.UploadInterval, 5*time.Second)
}
