package offline

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
)

// Whoever begins a cluster with the data of one member loses what only the others have. So each
// command that does so compares that member's log with those of the others that it is given, and
// names the members whose logs it was not given.

// ErrLaterEntries refuses to begin with a directory, as another one that was named has later
// entries.
var ErrLaterEntries = errors.New("another data directory has later entries")

// Versus is another member's directory that was compared.
type Versus struct {
	Path   string
	End    wal.LogEnd
	Member uint64
}

func (v Versus) String() string {
	return fmt.Sprintf("%s ends with entry %d of term %d, which is not later", v.Path, v.End.Index, v.End.Term)
}

// Others are the directories of other members, or of their logs, or copies of them.
type Others struct {
	Paths []string
	// Find opens the log that belongs to one of them, and says where it is.
	Find func(path string) (log port.Disk, at string, err error)
}

// compare looks where their logs end. own is the end of d's log, whose is whose that is.
func (o Others) compare(d *Data, identity wal.Identity, own wal.LogEnd) (compared []Versus, err error) {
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
		if err := RefuseEarlier(dataDir, own, path, end); err != nil {
			return nil, err
		}
		compared = append(compared, Versus{path, end, other.Identity.Member})
	}
	return compared, nil
}

// RefuseEarlier returns ErrLaterEntries if the log at path ends later than that in dataDir.
func RefuseEarlier(dataDir string, own wal.LogEnd, path string, end wal.LogEnd) error {
	if !end.Later(own) {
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

// Uncompared says that what only other members have is lost, and names them: all but the one that a
// cluster begins with, and those whose logs were compared. Empty: there are none.
func Uncompared(members []statemachine.MemberInfo, self uint64, compared []Versus) string {
	uncompared := MembersBut(members, self)
	for _, v := range compared {
		uncompared = MembersBut(uncompared, v.Member)
	}
	if len(uncompared) == 0 {
		return ""
	}
	return fmt.Sprintf("Warning: this member's log was not compared with %s (no --compare-with). "+
		"Writes that only they have are lost", strings.Join(Named(uncompared), ", "))
}

// Named are members by name and id.
func Named(members []statemachine.MemberInfo) (all []string) {
	for _, m := range members {
		name := m.Name
		if name == "" {
			name = "(no name)"
		} else if strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsGraphic(r) }) {
			name = strconv.Quote(name) // else it could forge what is printed
		}
		all = append(all, fmt.Sprintf("%s (%x)", name, m.ID))
	}
	return all
}

// MembersBut are all members but one.
func MembersBut(members []statemachine.MemberInfo, id uint64) []statemachine.MemberInfo {
	return slices.DeleteFunc(slices.Clone(members), func(m statemachine.MemberInfo) bool { return m.ID == id })
}
