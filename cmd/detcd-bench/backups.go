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

// backupsLoad compares puts on detcd with and without continuous backup. Each round uses new
// servers, so that uploads do not run during the other contender's round.
type backupsLoad struct{ callsLoad }

// backupsRoundFactor lengthens the rounds of backupsLoad. The log is uploaded every five seconds,
// and each round must include its share of uploads.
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
		err = fmt.Errorf("nothing was uploaded:\n%s", tail(c.logs[c.leader]))
	}
	return append(figures, bytesFigure("uploaded", after-min(before, after), "")), err
}

// bucketURL returns the --backup-to URL of a directory.
func bucketURL(dir string) string {
	return "file:///" + strings.TrimPrefix(filepath.ToSlash(dir), "/")
}

// dirSize returns the total size of the files under dir, or 0 if dir is "".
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
		if errors.Is(err, fs.ErrNotExist) { // a finished upload was just renamed
			return nil
		}
		return err
	})
	return sum, err
}
