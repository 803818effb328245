// Package disktest has, for tests, data that earlier builds have written, and a way to see that
// a directory was not touched.
package disktest

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"embed"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

// testdata/released/make.sh says what is in the files, and how they were made.
//
//go:embed testdata/released/*.gz
var released embed.FS

// Builds with a data directory here, named by commit. The first is an early one, without users and
// without a note how far a log reaches. The last two keep values in files of their own.
const (
	Early  = "3dffe04" // format version 1
	Users  = "216ca3b" // 4
	Values = "589e76e" // 6, made by testdata/released/large.sh
	Cold   = "8f1f8e2" // 8, made by testdata/released/cold.sh; see Answers
)

// Shipped is the build that has left buckets here, in format version 12.
const Shipped = "34389aa"

// LogNames is the last build that calls data files *.log, in format version 12. It has left a data
// directory, and in LogNamesBuckets what Buckets describes. DataDir and Answers take both.
const (
	LogNames        = "9bb790f"
	LogNamesBuckets = "9bb790f-buckets"
)

// DiskIDs is the first released build with format version 13. Its data is like that of LogNames.
const (
	DiskIDs        = "9e61b694"
	DiskIDsBuckets = "9e61b694-buckets"
)

// Buckets unpacks two buckets that lead to the same state. The file key opens the second one.
func Buckets(t testing.TB) (plain, encrypted, key string) {
	t.Helper()
	dir := DataDir(t, Shipped)
	return filepath.Join(dir, "plain"), filepath.Join(dir, "secret"), filepath.Join(dir, "key.txt")
}

// openGzip opens one of the files.
func openGzip(t testing.TB, name string) io.Reader {
	t.Helper()
	compressed, err := released.ReadFile("testdata/released/" + name)
	if err != nil {
		t.Fatal(err)
	}
	r, err := gzip.NewReader(bytes.NewReader(compressed))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// DataDir unpacks the data directory that a build has left.
func DataDir(t testing.TB, build string) string {
	t.Helper()
	dir := t.TempDir()
	for files := tar.NewReader(openGzip(t, build+".tar.gz")); ; {
		h, err := files.Next()
		if errors.Is(err, io.EOF) {
			return dir
		}
		path := filepath.Join(dir, filepath.FromSlash(h.Name)) // #nosec G305 -- the archive is ours
		if err == nil && h.Typeflag == tar.TypeDir {
			err = os.MkdirAll(path, 0o700)
		} else if err == nil {
			err = writeSparse(path, files)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// writeSparse writes a file, and leaves holes where it has only zeroes: a segment of a log is large.
func writeSparse(path string, from io.Reader) (err error) {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	block, zeroes := make([]byte, 1<<16), make([]byte, 1<<16)
	for offset := int64(0); ; {
		n, err := io.ReadFull(from, block)
		if !bytes.Equal(block[:n], zeroes[:n]) {
			if _, err := f.WriteAt(block[:n], offset); err != nil {
				return err
			}
		}
		offset += int64(n)
		switch {
		case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
			return f.Truncate(offset)
		case err != nil:
			return err
		}
	}
}

// Backup unpacks the backup that the build Users has sent of its data directory.
func Backup(t testing.TB) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "backup")
	if err := writeSparse(path, openGzip(t, Users+".db.gz")); err != nil {
		t.Fatal(err)
	}
	return path
}

// Answer is a call of the JSON API, and what came of it.
type Answer struct {
	User, Path        string // the password is "USER's password"; the path follows /v3/
	Request, Response json.RawMessage
}

// Answers returns what the build Cold or Shipped answered before it left its files.
func Answers(t testing.TB, build string) (answers []Answer) {
	t.Helper()
	for lines := json.NewDecoder(openGzip(t, build+".answers.gz")); lines.More(); {
		var a Answer
		if err := lines.Decode(&a); err != nil {
			t.Fatal(err)
		}
		answers = append(answers, a)
	}
	return answers
}
