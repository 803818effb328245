package bucket

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// initialScanKeys is the number of keys that the first scan of a directory keeps. Each further scan
// keeps four times as many, so memory depends on how far the caller reads, not on the directory's
// size.
const initialScanKeys = 4096

// backupDirPattern matches the keys of the directories that detcd creates.
var backupDirPattern = regexp.MustCompile(`^[0-9a-f]{16}/([a-z]+/)?$`)

// dirListing is one call of dirStore.list. The key of a directory ends with a slash.
type dirListing struct {
	*dirStore
	prefix, after string
	visit         func(key string, size int64) bool
	initialLimit  int
}

func (d *dirStore) list(prefix, after string, visit func(key string, size int64) bool) error {
	lister := *d
	lister.permits = d.listPermits
	l := dirListing{&lister, prefix, after, visit, initialScanKeys}
	if _, err := l.walk(""); err != nil {
		return err
	}
	// An empty listing of a lost root would make the cluster forget that it has uploaded backups.
	_, err := callFS(d.ctx, &lister, d.rootMissing)
	if err != nil {
		return err
	}
	return l.checkSeriesDirs()
}

// checkSeriesDirs detects a lost mount, which would look like the end of a backup series: detcd
// never removes a series' directory. The loss is reported once, so that backups resume in a root
// that was emptied on purpose. The error is permanent, as a retry would return an empty listing.
func (l dirListing) checkSeriesDirs() (missingErr error) {
	for key := range l.seriesDirs.Range {
		dirKey := key.(string)
		if !l.matches(dirKey) {
			continue
		}
		_, err := callFS(l.ctx, l.dirStore, func() (fs.FileInfo, error) { return os.Stat(l.path(dirKey)) })
		if errors.Is(err, fs.ErrNotExist) {
			l.seriesDirs.Delete(key)
			missingErr = permanent(fmt.Errorf("%s has disappeared; check that its file system is mounted",
				l.path(dirKey)))
		} else if err != nil && missingErr == nil {
			return err
		}
	}
	return missingErr
}

func (l dirListing) walk(dirKey string) (more bool, err error) {
	cursor := ""
	for limit := l.initialLimit; ; limit *= 4 {
		keys, err := l.scan(dirKey, cursor, limit)
		if err != nil {
			return l.handleError(dirKey, err)
		}
		for _, key := range keys {
			more, err = l.visitKey(key)
			if !more {
				return false, err
			}
			cursor = key
		}
		if len(keys) < limit {
			return true, nil
		}
	}
}

func (l dirListing) visitKey(key string) (more bool, err error) {
	if strings.HasSuffix(key, "/") {
		if strings.Count(key, "/") == 1 && backupDirPattern.MatchString(key) {
			l.seriesDirs.Store(key, nil)
		}
		return l.walk(key)
	}
	stat := func() (fs.FileInfo, error) { return os.Stat(l.path(key)) }
	info, err := callFS(l.ctx, l.dirStore, stat)
	if err != nil {
		return l.handleError(key[:strings.LastIndex(key, "/")+1], err)
	}
	return l.visit(key, info.Size()), nil
}

// handleError skips a concurrently removed entry, and an unreadable directory of other software,
// such as a NAS's #recycle. Other errors end the listing: skipping backups would make an older
// state look the newest.
func (l dirListing) handleError(dirKey string, cause error) (more bool, err error) {
	foreign := !strings.HasPrefix(l.prefix, dirKey) && !backupDirPattern.MatchString(dirKey)
	if errors.Is(cause, fs.ErrNotExist) || foreign && errors.Is(cause, fs.ErrPermission) {
		err = l.checkSeriesDirs()
		return err == nil, err
	}
	return false, cause
}

// scan returns up to limit matching keys of a directory that follow the cursor, in order.
func (l dirListing) scan(dirKey, cursor string, limit int) ([]string, error) {
	f, err := callFS(l.ctx, l.dirStore, func() (*os.File, error) { return os.Open(l.path(dirKey)) })
	if err != nil {
		return nil, err
	}
	var inUse sync.Mutex // Close frees the buffer that an abandoned ReadDir may still use
	defer l.cleanUp(func() error {
		if !inUse.TryLock() {
			return nil // the GC closes it
		}
		defer inUse.Unlock()
		return f.Close()
	})
	var keys []string
	for {
		entries, err := callFS(l.ctx, l.dirStore, func() ([]fs.DirEntry, error) {
			inUse.Lock()
			defer inUse.Unlock()
			return f.ReadDir(1024)
		})
		if err != nil && err != io.EOF {
			return nil, err
		}
		for _, e := range entries {
			key := dirKey + e.Name()
			if e.IsDir() {
				key += "/"
			}
			if e.Name()[0] != '.' && e.Name() != "lost+found" && key > cursor && l.matches(key) {
				keys = append(keys, key)
			}
		}
		if err == io.EOF || len(keys) > 2*limit {
			slices.Sort(keys)
			keys = keys[:min(len(keys), limit)]
		}
		if err == io.EOF {
			return keys, nil
		}
	}
}

func (l dirListing) matches(key string) bool {
	isDir := strings.HasSuffix(key, "/")
	return (strings.HasPrefix(key, l.prefix) || isDir && strings.HasPrefix(l.prefix, key)) &&
		(key > l.after || isDir && strings.HasPrefix(l.after, key))
}
