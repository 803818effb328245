package embed

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strings"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// warn reports a risk to the data, although the server log is discarded.
func warn(text string) { log.Print("detcd: ", text) }

// watchBackup warns each time that backups begin to fail. It checks once more when ctx is done.
func (m *Member) watchBackup(ctx context.Context) {
	var failing, done bool
	for !done {
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			done = true
		}
		err := m.server.BackupErr()
		if err != nil && !failing {
			warn("continuous backup is failing: " + err.Error())
		}
		failing = err != nil
	}
}

// unusableBackup returns a backup failure that no retry can fix. An outage is not one: the next
// start uploads the rest.
func (m *Member) unusableBackup() error {
	err := m.server.BackupErr()
	var failure interface{ Permanent() bool }
	if errors.As(err, &failure) && failure.Permanent() {
		return fmt.Errorf("continuous backup cannot work: %w", err)
	}
	return nil
}

// lastUploadWarning discards the server log, except for the warning that a stop leaves writes
// without a backup. That can happen without any failure of the bucket, as in a very short run.
type lastUploadWarning struct{ zapcore.Core }

func (lastUploadWarning) Enabled(level zapcore.Level) bool    { return level == zap.WarnLevel }
func (w lastUploadWarning) With([]zapcore.Field) zapcore.Core { return w }

func (lastUploadWarning) Check(e zapcore.Entry, ce *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if strings.Contains(e.Message, "last writes are backed up") {
		warn(e.Message)
	}
	return ce
}
