package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// unrestored returns why a restore is refused, and checks that it leaves nothing.
func unrestored(t *testing.T, bucket string, flags ...string) string {
	t.Helper()
	made := vacant(t)
	why := refuses(t, "restore", append(flags, "--from", urlOf(bucket), "--data-dir", made)...)
	if _, err := os.Stat(made); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the directory is left: error %v", err)
	}
	return why
}

var advisedEntry = regexp.MustCompile(`use (--to-entry \d+)`)

// reaches does what a refusal advises, which must lead to a revision of the story and its k.
func reaches(t *testing.T, bucket, refusal string, revision int64, k string, flags ...string) {
	t.Helper()
	advice := advisedEntry.FindStringSubmatch(refusal)
	if advice == nil {
		t.Fatalf("no moment is named: %s", refusal)
	}
	made := vacant(t)
	says(t, "restore "+advice[1], append(flags, "--from", urlOf(bucket), "--data-dir", made)...)
	hasK(t, made, revision, k)
}

// objectIn finds an object's name in the path of its file.
var objectIn = regexp.MustCompile(`\w+/\w+/\d+-r\d+-[\dT.]+Z(-f\d+)?`)

// spoiled returns a copy of a bucket in which the first file that matches is changed, and the name
// of its object.
func spoiled(t *testing.T, bucket, pattern string, change func([]byte) []byte) (copied, name string) {
	t.Helper()
	copied = copyOfBucket(t, bucket)
	file := filesOf(t, copied, pattern)[0]
	content, err := os.ReadFile(file)
	if err = errors.Join(err, os.WriteFile(file, change(content), 0o600)); err != nil {
		t.Fatal(err)
	}
	return copied, objectIn.FindString(filepath.ToSlash(file))
}

// refusesDamage damages each kind of object of the story, in several ways.
func refusesDamage(t *testing.T, whole string, key ...string) {
	for how, change := range map[string]func([]byte) []byte{
		"a bit":     func(b []byte) []byte { b[len(b)*3/4] ^= 1; return b },
		"cut short": func(b []byte) []byte { return b[:len(b)-9] },
		"empty":     func([]byte) []byte { return nil },
	} {
		t.Run(how, func(t *testing.T) {
			for _, pattern := range []string{"*/base/*", "*/log/*-r7-*", "*/etcd/*"} {
				bucket, name := spoiled(t, whole, pattern, change)
				mentions(t, refuses(t, "backup verify", append(key, urlOf(bucket))...), "BAD: "+name)
				if strings.Contains(pattern, "etcd") { // no restore needs it
					says(t, "restore", append(key, "--from", urlOf(bucket), "--data-dir", vacant(t))...)
					continue
				}
				why := unrestored(t, bucket, key...)
				if mentions(t, why, name); strings.Contains(pattern, "log") {
					reaches(t, bucket, why, 5, "4", key...)
				} else {
					mentions(t, why, "no full backup to start from")
				}
			}
		})
	}
}

// refusesHoles removes objects of the story.
func refusesHoles(t *testing.T, whole string) {
	without := func(pattern string) string {
		bucket := copyOfBucket(t, whole)
		for _, file := range filesOf(t, bucket, pattern) {
			if err := os.Remove(file); err != nil {
				t.Fatal(err)
			}
		}
		return bucket
	}
	bucket := without("*/log/*-r5-*")
	l := listed(t, bucket)[0]
	if l.Beyond == nil || l.Beyond.To.Revision != storyEnd || l.Spans[0].To.Revision != 2 {
		t.Fatalf("it lists %+v", l)
	}
	entries, _, _ := strings.Cut(l.Beyond.Missing, " in ")
	mentions(t, says(t, "backup list", urlOf(bucket)), "BEYOND", entries)
	mentions(t, refuses(t, "backup verify", urlOf(bucket)), "MISSING: "+entries+" in "+l.History+"/log/")
	why := unrestored(t, bucket)
	mentions(t, why, "no object has "+entries)
	reaches(t, bucket, why, 2, "2")

	// Only the file for etcdutl tells that there was a log.
	bucket = without("*/log/*")
	if l := listed(t, bucket)[0]; l.EtcdFiles[0].Entry > l.Spans[0].To.Entry {
		mentions(t, refuses(t, "backup verify", urlOf(bucket)), "MISSING: entries ")
		reaches(t, bucket, unrestored(t, bucket), 2, "2")
	}

	bucket = without("*/base/*")
	mentions(t, refuses(t, "backup verify", urlOf(bucket)), "MISSING: a base in "+l.History)
	mentions(t, unrestored(t, bucket), "no full backup to start from")
}

// newKey returns a public key, and the flag that gives the private one.
func newKey(t *testing.T) (recipient, flag string) {
	t.Helper()
	//lint:ignore SA1019 most users have such keys
	key, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "key.txt")
	if err := os.WriteFile(file, []byte(key.String()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return key.Recipient().String(), "--identity=" + file
}

func TestBackup_Encrypted(t *testing.T) {
	suite.Long(t, suite.RealTime)
	recipient, key := newKey(t)
	_, wrong := newKey(t)
	bucket, _, _ := uploadedStory(t, recipient)
	mentions(t, says(t, "backup list", urlOf(bucket)), "to   revision 7 (")
	for _, flags := range [][]string{nil, {wrong}} {
		verified := refuses(t, "backup verify", append(flags, urlOf(bucket))...)
		for _, why := range []string{verified, unrestored(t, bucket, flags...)} {
			// Who lacks the key must not be told that the backups are lost.
			if mentions(t, why, "/base/", "--identity"); strings.Contains(why, "damaged") ||
				strings.Contains(why, "do not cover") {
				t.Errorf("with %v: %s", flags, why)
			}
		}
	}
	says(t, "backup verify", urlOf(bucket), key)
	made := vacant(t)
	says(t, "restore --from", urlOf(bucket), "--data-dir", made, wrong, key)
	hasWholeStory(t, startedWith(t, configFor(made)))
	refusesDamage(t, bucket, key)
}
