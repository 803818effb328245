package node

import (
	"errors"
	"io"
	"strings"
	"time"

	"github.com/detcd/detcd/node/port"
)

// These are for offline_bucket_test.go.

const OutageRounds = outageRounds

var NewBackupCluster = newBackupCluster

func (c *cluster) Bucket() port.Bucket      { return c.bucket }
func (c *cluster) SetAway(away bool)        { c.bucket.Faults.Away = away }
func (s *testMember) Ships()                { s.awaitUploaded() }
func (s *testMember) Overwrites(times int)  { s.overwrites(times) }
func (s *testMember) Skew(by time.Duration) { s.member.ports.WallClock = skewedBy{s, by} }
func (s *testMember) EndsNoBase()           { s.member.ports.Backup.Bucket = baseless{s.c.bucket} }
func (s *testMember) EndsBases()            { s.member.ports.Backup.Bucket = s.c.bucket }

// Strays changes the state without an entry, as a fault of memory would.
func (s *testMember) Strays() { s.member.machine.SkipRevisions(1) }

type skewedBy struct {
	port.WallClock
	by time.Duration
}

func (s skewedBy) Date() time.Time { return s.WallClock.Date().Add(s.by) }

type baseless struct{ port.Bucket }

func (b baseless) Put(name string, write func(io.Writer) error) (int64, error) {
	if strings.Contains(name, "/base/") {
		return 0, errors.New("no answer")
	}
	return b.Bucket.Put(name, write)
}

// OwesBase makes a base due.
func (s *testMember) OwesBase() { s.member.uploader.RequestFullBackup() }

var NewBackupClusterAt = newBackupClusterAt

// Upgrade restarts the member with the newest build.
func (s *testMember) Upgrade() {
	s.kill()
	s.known = 0
	s.open()
}

// Clone starts a copy of a single member in another world, with a copy of the bucket. Its uploads
// reach the original's bucket too. It has the original's place, as a copy of a machine's memory has.
func (s *testMember) Clone() *testMember {
	other, clone := newBackupClusterAt(s.c.t, 1, s.known)
	clone.kill()
	other.bucket.Take(s.c.bucket)
	other.bucket.Changed = func(name string, _ int64, _ bool) {
		in, _ := other.bucket.Get(name)
		content, _ := io.ReadAll(in)
		s.c.bucket.Set(name, content)
	}
	clone.disk = s.disk.Clone()
	clone.open()
	return other.leader()
}

// RestartsFor stops the member gracefully, and starts it with other recipients.
func (s *testMember) RestartsFor(recipients uint64) {
	s.c.stopCleanly(s)
	s.recipients = recipients
	s.open()
}

// KeepsBackups sets the retention period and the time between full backups, until a restart.
func (s *testMember) KeepsBackups(keep, interval time.Duration) {
	s.member.env.Config().BackupKeep = keep
	s.member.env.Config().Limits.FullBackupInterval = interval
}

// FlipUnwritten flips a bit in the newest large value, which is not in a file yet.
func (s *testMember) FlipUnwritten() {
	values := s.member.machine.Unwritten(0, 1<<30)
	kv := values[len(values)-1].KeyValue
	kv[len(kv)/2] ^= 1
}
