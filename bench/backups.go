package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// backupsLoad is puts on detcd with backups and without, in the place of the usual contenders. Each
// round has fresh servers: else those with backups would ship during the round of the others.
type backupsLoad struct{ callsLoad }

// backupsRoundFactor is how many times longer than others its rounds are. The log is shipped every five
// seconds, and a round must have its share of that.
const backupsRoundFactor = 4

func (backupsLoad) kind() string { return "backups" }

func (l backupsLoad) run(ctx context.Context, c *cluster, started func()) ([]figure, error) {
	before, err := dirSize(c.bucket)
	if err != nil {
		return nil, err
	}
	figures, err := l.callsLoad.run(ctx, c, started)
	if err != nil {
		return nil, err
	}
	after, err := dirSize(c.bucket)
	if err == nil && c.bucket != "" && after == 0 {
		err = fmt.Errorf("nothing was shipped:\n%s", tail(c.logs[c.leader]))
	}
	return append(figures, bytesFigure("shipped", after-min(before, after), "")), err
}

// bucketURL names a directory for --backup-to.
func bucketURL(dir string) string {
	return "file:///" + strings.TrimPrefix(filepath.ToSlash(dir), "/")
}

// dirSize is the size of the files below a directory; 0 for one without a name.
func dirSize(dir string) (sum uint64, _ error) {
	if dir == "" {
		return 0, nil
	}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil && !d.IsDir() {
			if info, err = os.Stat(path); err == nil {
				sum += uint64(info.Size())
			}
		}
		if errors.Is(err, fs.ErrNotExist) { // an upload has just got its name
			return nil
		}
		return err
	})
	return sum, err
}
