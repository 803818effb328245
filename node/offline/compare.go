package offline

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Recovering from one member loses the entries that only others have. So each recovery command
// compares that member's WAL with the others that it is given, and warns about the rest.

// ErrLaterEntries is returned if a compared directory has later entries than the one to recover
// from.
var ErrLaterEntries = errors.New("another data directory has later entries")

// Comparison is the result of a comparison with another member's directory.
type Comparison struct {
	Path   string
	End    wal.LogEnd
	Member uint64
}

func (v Comparison) String() string {
	return fmt.Sprintf("%s ends with entry %d of term %d, which is not later", v.Path, v.End.Index, v.End.Term)
}

// Others are the data or WAL directories of other members, or copies of them.
type Others struct {
	Paths []string
	// Find opens the WAL of one path, and returns its directory.
	Find func(path string) (log port.Disk, dir string, err error)
}

// compare checks that no other WAL ends after own, the end of d's WAL. identity is d's owner.
func (o Others) compare(d *Data, identity wal.Identity, own wal.LogEnd) (compared []Comparison, err error) {
	dataDir := d.Dir
	for _, path := range o.Paths {
		log, dir, err := o.Find(path)
		if err != nil {
			return nil, err
		}
		other, err := verifyWAL(log, dir)
		if err != nil {
			return nil, fmt.Errorf("%w. To continue without comparing with %s, omit that directory", err, path)
		}
		end := other.End()
		if other.Identity.Cluster != identity.Cluster {
			return nil, fmt.Errorf("%s belongs to cluster %x, and %s to cluster %x: they can't be compared", path, other.Identity.Cluster, dataDir, identity.Cluster)
		}
		if err := d.refuseOtherHistory(path, log); err != nil {
			return nil, err
		}
		if err := CheckLatestWAL(dataDir, own, path, end); err != nil {
			return nil, err
		}
		compared = append(compared, Comparison{path, end, other.Identity.Member})
	}
	return compared, nil
}

// CheckLatestWAL returns ErrLaterEntries if the WAL at path ends after the one in dataDir.
func CheckLatestWAL(dataDir string, own wal.LogEnd, path string, end wal.LogEnd) error {
	if !end.After(own) {
		return nil
	}
	return fmt.Errorf("%w: %s ends with entry %d of term %d, and %s with entry %d of term %d. "+
		"Use %s instead: its additional entries may have been acknowledged",
		ErrLaterEntries, path, end.Index, end.Term, dataDir, own.Index, own.Term, path)
}

func verifyWAL(log port.Disk, dir string) (*wal.Summary, error) {
	summary, err := wal.Verify(log)
	if err != nil {
		return nil, fmt.Errorf("read the WAL in %s: %w", dir, err)
	}
	return summary, nil
}

// Uncompared returns a data loss warning that names the members, other than self, whose WALs were
// not compared. It is empty if there are none.
func Uncompared(members []logentry.MemberInfo, self uint64, compared []Comparison) string {
	uncompared := MembersExcept(members, self)
	for _, v := range compared {
		uncompared = MembersExcept(uncompared, v.Member)
	}
	if len(uncompared) == 0 {
		return ""
	}
	return fmt.Sprintf("Warning: this member's log was not compared with %s (no --compare-with). "+
		"Writes that only they have are lost", strings.Join(FormatMembers(uncompared), ", "))
}

// FormatMembers formats each member as its name and id.
func FormatMembers(members []logentry.MemberInfo) (names []string) {
	for _, m := range members {
		name := escapeName(m.Name)
		if name == "" {
			name = "(no name)"
		}
		names = append(names, fmt.Sprintf("%s (%x)", name, m.ID))
	}
	return names
}

// escapeName quotes a name with control characters, which could forge output.
func escapeName(name string) string {
	if strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsGraphic(r) }) {
		return strconv.Quote(name)
	}
	return name
}

// MembersExcept returns all members except id.
func MembersExcept(members []logentry.MemberInfo, id uint64) []logentry.MemberInfo {
	return slices.DeleteFunc(slices.Clone(members), func(m logentry.MemberInfo) bool { return m.ID == id })
}
