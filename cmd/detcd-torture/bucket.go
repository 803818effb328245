package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// bucket is a directory for backups. Members reach it through a symlink, which simulates a mount:
// it can be removed atomically while they write.
type bucket struct {
	link, dir string
}

// newBucket creates a bucket under parent.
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

// path returns the directory that members write to.
func (b *bucket) path() string { return filepath.Join(b.link, bucketPrefix) }

func (b *bucket) url() string { return "file://" + filepath.ToSlash(b.path()) }

// unmount makes the symlink dangle.
func (b *bucket) unmount() error { return b.linkTo(b.dir + ".gone") }

// makeReadOnly forbids creating and removing files. It does not affect root.
func (b *bucket) makeReadOnly() error { return b.chmodDirs(0o500) }

// heal undoes unmount and makeReadOnly.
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
		if errors.Is(err, fs.ErrNotExist) { // a member just pruned it
			return nil
		}
		return err
	})
}
