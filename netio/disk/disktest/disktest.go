// Package disktest provides test data written by earlier builds, and a check that a directory is
// unchanged.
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

// testdata/released/make.sh describes the files, and how they were made.
//
//go:embed testdata/released/*.gz
var released embed.FS

// Builds with a data directory here, named by commit. The first has no users and no WAL watermark.
// The last two have value files.
const (
	Early  = "3dffe04" // format version 1
	Users  = "216ca3b" // 4
	Values = "589e76e" // 6, made by testdata/released/large.sh
	Cold   = "8f1f8e2" // 8, made by testdata/released/cold.sh; see Answers
)

// WithBackups is the build that wrote the backup buckets here, in format version 12.
const WithBackups = "34389aa"

// LogNames is the last build that names data files *.log, in format version 12. It wrote a data
// directory, and LogNamesBuckets, laid out as for Buckets. DataDir and Answers accept both.
const (
	LogNames        = "9bb790f"
	LogNamesBuckets = "9bb790f-buckets"
)

// DiskIDs is the first released build with format version 13. Its data is like that of LogNames.
// So is that of later releases, which have no constant: NAME and NAME-buckets.
const (
	DiskIDs        = "9e61b694"
	DiskIDsBuckets = "9e61b694-buckets"
)

// Buckets unpacks two buckets that restore the same state. The file key decrypts the second.
func Buckets(t testing.TB) (plain, encrypted, key string) {
	t.Helper()
	dir := DataDir(t, WithBackups)
	return filepath.Join(dir, "plain"), filepath.Join(dir, "secret"), filepath.Join(dir, "key.txt")
}

// openGzip opens an embedded file for decompression.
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

// DataDir unpacks the data directory that a build wrote.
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

// writeSparse writes a file with holes for runs of zeroes, as WAL segments are large.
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

// Backup unpacks the snapshot that the build Users saved of its data.
func Backup(t testing.TB) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "backup")
	if err := writeSparse(path, openGzip(t, Users+".db.gz")); err != nil {
		t.Fatal(err)
	}
	return path
}

// Answer is a recorded request and response of the JSON API.
type Answer struct {
	User, Path        string // the password is "USER's password"; the path follows /v3/
	Request, Response json.RawMessage
}

// Answers returns the responses that the build Cold or WithBackups gave for its data.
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
