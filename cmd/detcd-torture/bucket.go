package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// bucket is a directory for backups. Members reach it through a link, which stands for a mount: it
// can be taken away in one step, while they write.
type bucket struct {
	link, dir string
}

// newBucket makes one below a directory.
func newBucket(parent string) (*bucket, error) {
	parent, err := filepath.Abs(parent)
	if err != nil {
		return nil, err
	}
	b := &bucket{link: filepath.Join(parent, "mount"), dir: filepath.Join(parent, "bucket")}
	if err := os.MkdirAll(filepath.Join(b.dir, bucketPrefix), 0o700); err != nil {
		return nil, err
	}
	return b, b.heal()
}

const bucketPrefix = "backups"

// path is where members write.
func (b *bucket) path() string { return filepath.Join(b.link, bucketPrefix) }

func (b *bucket) url() string { return "file://" + filepath.ToSlash(b.path()) }

// unmount has the link lead nowhere.
func (b *bucket) unmount() error { return b.linkTo(b.dir + ".gone") }

// makeReadOnly forbids making and removing files. Root is not stopped by that.
func (b *bucket) makeReadOnly() error { return b.chmodDirs(0o500) }

// heal undoes unmount and protect.
func (b *bucket) heal() error { return errors.Join(b.chmodDirs(0o700), b.linkTo(b.dir)) }

func (b *bucket) linkTo(target string) error {
	if err := os.Symlink(target, b.link+".new"); err != nil {
		return err
	}
	return os.Rename(b.link+".new", b.link)
}

func (b *bucket) chmodDirs(mode fs.FileMode) error {
	return filepath.WalkDir(b.dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			err = os.Chmod(path, mode)
		}
		if errors.Is(err, fs.ErrNotExist) { // a member has pruned it just now
			return nil
		}
		return err
	})
}
