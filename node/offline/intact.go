package offline

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
)

// What is left in a data directory that a start refuses, and the command that saves it. The command
// is detcdutl's `restore`: it makes another directory, and the damaged one stays as it is.

// EndsEarly says that all of a log is in order, but that it ends before the place up to which its
// member had written it.
func EndsEarly(err error) bool {
	var c *wal.CorruptError
	return errors.As(err, &c) && c.Short
}

// Intact is what is left of damaged data.
type Intact struct {
	data    *Data
	salvage *Salvage // nil: nothing
}

// ReadIntact reads what is left.
func (d *Data) ReadIntact() *Intact {
	salvage, err := ReadIntact(node.Config{Limits: d.Limits}, d.ports())
	if err != nil {
		return &Intact{data: d}
	}
	salvage.Close()
	return &Intact{d, salvage}
}

// HasKeys says whether it is worth saving.
func (i *Intact) HasKeys() bool { return i.salvage != nil && i.salvage.Revision > 1 }

// Others are the members beside the one whose data it is.
func (i *Intact) Others() []statemachine.MemberInfo {
	if i.salvage == nil {
		return nil
	}
	return MembersBut(i.salvage.Members, uint64(i.salvage.Member))
}

// InitialCluster is the flag that names all members. name is that of the one whose data it is, in
// its flags.
func (i *Intact) InitialCluster(name string) string {
	var all []string
	for _, m := range i.salvage.Members {
		memberName := cmp.Or(m.Name, fmt.Sprintf("member-%x", m.ID)) // one that has not started has no name yet; any will do
		if m.ID == uint64(i.salvage.Member) {
			memberName = name
		}
		for _, u := range m.PeerURLs {
			all = append(all, memberName+"="+u)
		}
	}
	return shellQuote(strings.Join(all, ","))
}

// newDir is where the command puts what is intact.
func (i *Intact) newDir() string { return filepath.Clean(i.data.Dir) + ".intact" }

// restoreCommand saves what is intact.
func (i *Intact) restoreCommand() string {
	from := shellQuote(i.data.Dir)
	if i.data.LogDir != "" {
		from += " --from-wal-dir " + shellQuote(i.data.LogDir)
	}
	drop := ""
	if i.salvage.Loss.Any() {
		drop = " --drop-lost-keys"
	}
	return fmt.Sprintf("`detcdutl restore --from %s --data-dir %s --to-revision %d%s`", from, shellQuote(i.newDir()), i.salvage.Revision, drop)
}

// shellQuote is a word as a shell takes it.
func shellQuote(word string) string {
	if word != "" && !strings.ContainsFunc(word, func(r rune) bool {
		return !('a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || strings.ContainsRune("-_./:=,@%+", r))
	}) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// Say says what is intact, as the end of an error.
func (i *Intact) Say() string {
	if !i.HasKeys() {
		return "No keys can be salvaged. Restore a backup: `detcdutl snapshot restore FILE " +
			"--data-dir NEW` (see docs/backup-restore.md#restore-from-a-snapshot-file)"
	}
	exception := ""
	if i.salvage.Loss.Any() {
		exception = ", but " + i.salvage.Loss.String()
	}
	return fmt.Sprintf("All data up to revision %d is intact%s. %s creates a new cluster from "+
		"it; then start with --data-dir=%s (see docs/disaster-recovery.md#salvage-a-damaged-member)",
		i.salvage.Revision, exception, i.restoreCommand(), shellQuote(i.newDir()))
}

// withDropAdvice adds the ways on to an error that says that values are lost.
func withDropAdvice(err error) error {
	if !errors.As(err, new(*LostError)) {
		return err
	}
	return fmt.Errorf("%w. Use another member's data, or rerun with --drop-lost-keys, which "+
		"deletes the keys whose current values are lost and compacts the history that has lost "+
		"values", err)
}

// isMissingFile says whether an error tells that files are missing.
func isMissingFile(err error) bool {
	return errors.Is(err, port.ErrNotExist) || errors.Is(err, node.ErrLogMissing)
}

// withSalvageAdvice adds to the error of a command that reads a member's directory what is intact there.
func (d *Data) withSalvageAdvice(err error) error {
	if !d.Damaged(err) && !isMissingFile(err) {
		return err
	}
	intact := d.ReadIntact()
	if errors.As(err, new(*LostError)) && (intact.salvage == nil || intact.salvage.Loss.Any()) {
		return withDropAdvice(err) // the log does not have them either
	}
	if isMissingFile(err) && !intact.HasKeys() {
		return err // there may never have been anything
	}
	return fmt.Errorf("%w. %s", err, intact.Say())
}

// diskWithoutWatermark is the disk of a member's snapshots without the note how far its log reaches.
type diskWithoutWatermark struct{ port.Disk }

// Open implements port.Disk.
func (d diskWithoutWatermark) Open(name string) (port.File, error) {
	if name == wal.ReachName {
		return nil, fmt.Errorf("%s: %w", name, port.ErrNotExist)
	}
	return d.Disk.Open(name)
}

// Early says that a log ends before the place up to which its member had written it. So do copies
// that were made while the member ran: their files are of different moments. A member does not
// start with it, as it has promised more than it knows. Who begins a new cluster with it, or only
// reads it, can do so.
type Early struct {
	Has, Wrote uint64 // entries
}

func (e *Early) String() string {
	return fmt.Sprintf("The WAL ends with entry %d, but its member had written up to entry %d. "+
		"Either this is a torn copy, made while the member was running, or the disk lost the "+
		"latest writes", e.Has, e.Wrote)
}

// readAllowingShortWAL reads with the note how far the log reaches, and, if all that is wrong is that the log
// ends before that, without it.
func readAllowingShortWAL(ports node.Ports, read func(node.Ports) error) (*Early, error) {
	err := read(ports)
	if !EndsEarly(err) {
		return nil, err
	}
	watermark, checkErr := wal.ReadReach(ports.SnapshotDisk)
	if checkErr != nil || watermark == nil {
		return nil, err
	}
	summary, checkErr := wal.Verify(ports.WALDisk)
	if checkErr != nil {
		return nil, err
	}
	// A snapshot of a later term may have replaced the log's tail. The caller offers to salvage it.
	snapshots, checkErr := snapshot.List(ports.SnapshotDisk)
	if checkErr != nil || newestSnapshotEnd(snapshots).Term > summary.End().Term {
		return nil, err
	}
	ports.SnapshotDisk = diskWithoutWatermark{ports.SnapshotDisk}
	if read(ports) != nil {
		return nil, err
	}
	return &Early{summary.LastIndex, watermark.Last}, nil
}
