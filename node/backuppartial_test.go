package node

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
)

// UseBucket replaces the member's bucket until it restarts.
func (s *testMember) UseBucket(b port.Bucket) { s.member.ports.Backup.Bucket = b }

// breakingOff fails each upload of a full backup, and keeps a part of it.
type breakingOff struct{ *world.Bucket }

func (b breakingOff) Put(name string, write func(io.Writer) error) (int64, error) {
	if !strings.Contains(name, "/base/") {
		return b.Bucket.Put(name, write)
	}
	b.Set(name, []byte("cut"))
	return 0, errors.New("connection reset")
}

func TestUploader_TheRemainsOfAFailedUploadAreNoFullBackup(t *testing.T) {
	c, l := newBackupCluster(t, 1)
	c.run(time.Minute)
	good := c.catalog().FullBackups[0]
	l.UseBucket(breakingOff{c.bucket})
	l.member.env.Config().BackupKeep = time.Minute
	l.member.env.Config().Limits.FullBackupInterval = time.Minute
	for range 4 {
		l.overwrites(1)
		c.run(2 * time.Minute)
	}
	if l.member.Status().Backup.Problem == "" {
		t.Error("every full backup has failed, and no problem is reported")
	}
	if c.catalog().FullBackups[0] != good {
		t.Error("the last good full backup was pruned")
	}
}
