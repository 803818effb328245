// Package recovery decides how stopped members form a new cluster after a disaster, from the one
// setting that the operator gives them all. Package boot carries the decisions out, and
// node/members.md explains why they are safe.
//
// Concurrency: its functions are pure.
package recovery

import (
	"cmp"
	"crypto/sha256"
	"encoding/csv"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Source is the kind of data that a recovery begins with.
type Source uint8

// Sources.
const (
	Survivors Source = iota
	Bucket
	File
)

// Setting is the value of --recover.
type Setting struct {
	// Name makes the setting act once.
	Name   string
	Source Source
	// From is the bucket's URL, or the file's path.
	From string
	// Members are the sorted names of those that must take part. Nil means all initial members.
	Members       []string
	KeepRevisions bool
	// Repeatable leaves no record of Name. The caller must then keep members with data out of the
	// recovery, and make the others join its founder. Parse never sets it.
	Repeatable bool

	// The rest is for a bucket. Without Revision, Index and Time, its latest state is restored.
	Series, Branch string
	Revision       int64
	Index          uint64
	Time           time.Time
	IdentityFiles  []string
}

// A name is part of file and object names.
var validName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

const example = "as in `jan-9 from=survivors` (see docs/disaster-recovery.md)"

// Parse reads `NAME KEY=VALUE ...`. It returns nil for a blank text. Its errors quote no value, as
// a URL may have a secret.
func Parse(text string) (*Setting, error) {
	words, err := split(text)
	if err != nil || len(words) == 0 {
		return nil, err
	}
	if !validName.MatchString(words[0]) {
		return nil, errors.New("it must begin with a name for this recovery, of up to 63 " +
			"letters, digits, dots, hyphens and underscores, " + example)
	}
	s := &Setting{Name: words[0]}
	var keys []string
	for _, word := range words[1:] {
		key, value, _ := strings.Cut(word, "=")
		if value == "" {
			return nil, errors.New("each word after the name must be KEY=VALUE, " + example)
		}
		if slices.Contains(keys, key) && key != "identity" {
			return nil, fmt.Errorf("%s= is given twice: remove one", key)
		}
		keys = append(keys, key)
		if err := s.set(key, value); err != nil {
			return nil, err
		}
	}
	return s, s.check(keys)
}

// split splits a text at white space outside of double quotes.
func split(text string) ([]string, error) {
	text = strings.TrimPrefix(text, "\ufeff")
	r := csv.NewReader(strings.NewReader(strings.ReplaceAll(text, "\t", " ")))
	r.Comma = ' '
	r.FieldsPerRecord = -1
	lines, err := r.ReadAll()
	if err != nil {
		return nil, errors.New(`put quotes around a whole word, as in "from=/old disk/backup.db"`)
	}
	return slices.DeleteFunc(slices.Concat(lines...), func(w string) bool { return w == "" }), nil
}

func (s *Setting) set(key, value string) (err error) {
	valid, expected := true, "a positive number"
	switch key {
	case "from":
		return s.setSource(value)
	case "members":
		s.Members = slices.Compact(slices.Sorted(strings.SplitSeq(value, ",")))
		valid, expected = s.Members[0] != "", "names that are separated by commas"
	case "keep-revisions":
		s.KeepRevisions, err = strconv.ParseBool(value)
		expected = "true or false"
	case "series":
		s.Series = value
	case "branch":
		s.Branch = value
	case "identity":
		s.IdentityFiles = append(s.IdentityFiles, value)
		valid, expected = isAbsolute(value), "an absolute path"
	case "to-revision":
		s.Revision, err = strconv.ParseInt(value, 10, 64)
		valid = s.Revision > 0
	case "to-entry":
		s.Index, err = strconv.ParseUint(value, 10, 64)
		valid = s.Index > 0
	case "to-time": // a relative or local time could differ between members and restarts
		s.Time, err = time.Parse(time.RFC3339, value)
		s.Time = s.Time.UTC()
		valid, expected = !s.Time.IsZero(), "a time with its zone, as in 2026-12-31T23:59:59Z"
	default:
		return errors.New("it has an unknown key. The keys are from, members, keep-revisions, " +
			strings.Join(bucketKeys, ", "))
	}
	if err != nil || !valid {
		return fmt.Errorf("%s= takes %s", key, expected)
	}
	return nil
}

var bucketKeys = []string{"series", "branch", "identity", "to-time", "to-revision", "to-entry"}

func isAbsolute(path string) bool { return strings.HasPrefix(path, "/") || filepath.IsAbs(path) }

func (s *Setting) setSource(value string) error {
	switch {
	case value == "survivors":
		return nil
	case strings.Contains(value, "://"):
		s.Source = Bucket
	case isAbsolute(value):
		s.Source = File
	default:
		return errors.New("from= takes survivors, a bucket's URL, or a snapshot file's absolute path")
	}
	s.From = value
	return nil
}

func (s *Setting) check(keys []string) error {
	if !slices.Contains(keys, "from") {
		return errors.New("it needs from=, " + example)
	}
	targets := 0
	for _, key := range keys {
		if s.Source != Bucket && slices.Contains(bucketKeys, key) {
			return fmt.Errorf("%s= needs a bucket's URL in from=, such as s3://backups/prod or "+
				"file:///var/backups", key)
		}
		if strings.HasPrefix(key, "to-") {
			targets++
		}
	}
	if targets > 1 {
		return errors.New("give only one of to-time=, to-revision= and to-entry=")
	}
	return nil
}

// ID is what a disk remembers: the name, a space, and a digest of the values that decide the result.
func (s *Setting) ID() string {
	values := fmt.Appendf(nil, "%q %q %t %q %q %d %d %d", s.From, s.Members, s.KeepRevisions,
		s.Series, s.Branch, s.Revision, s.Index, s.Time.UnixMilli())
	return fmt.Sprintf("%s %.8x", s.Name, sha256.Sum256(values))
}

// IsUsed reports whether one of these IDs has the given name, whatever its values.
func IsUsed(name string, done []string) bool {
	return slices.ContainsFunc(done, func(id string) bool { return strings.HasPrefix(id, name+" ") })
}

// describeSource names the source without its location, for clients that are not authenticated.
func (s *Setting) describeSource() string {
	return cmp.Or(map[Source]string{Bucket: "the bucket", File: "the snapshot file"}[s.Source],
		"its data")
}
