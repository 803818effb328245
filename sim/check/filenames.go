package check

import (
	"path/filepath"
	"strings"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/statemachine/format"
)

func (c *Checks) listenToFileNames() {
	c.On.Wiring.Add(func(p *cluster.Process, ports *node.Ports) {
		ports.WALDisk = namingDisk{ports.WALDisk, c.lifeOf(p)}
		ports.SnapshotDisk = namingDisk{ports.SnapshotDisk, c.lifeOf(p)}
	})
	c.On.Started.Add(func(p *cluster.Process) {
		if !formatRaised(p.Seat) {
			return
		}
		for _, disk := range cluster.DiskNames {
			names, _ := p.Seat.Host.Disk(disk).List() // never fails
			for _, name := range names {
				if filepath.Ext(name) == ".log" {
					c.Failf("a start finishes the renaming of files", "%s has %s", p.Seat, name)
				}
			}
		}
	})
}

// formatRaised reports whether builds before format.FileNames refuse a member's directory.
func formatRaised(s *cluster.Seat) bool {
	path := filepath.Join(s.Flags.DataDir, datadir.MemberName, datadir.FormatName)
	text, err := s.Host.Tree().Read(path)
	return err == nil && strings.Contains(text, "\nformat 3\n")
}

// namingDisk checks the names that a member gives to its files.
type namingDisk struct {
	port.Disk
	of *life
}

// Create implements port.Disk.
func (d namingDisk) Create(name string, size int64) (port.File, error) {
	d.check(name)
	return d.Disk.Create(name, size)
}

// Rename implements port.Disk.
func (d namingDisk) Rename(from, to string) error {
	d.check(to)
	c := d.of.checks
	if filepath.Ext(from) == ".log" && d.of.Member != nil && c.format < format.FileNames {
		c.Failf("files keep their names while a rollback is possible",
			"%s renames %s in format version %d", d.of.Seat, from, c.format)
	}
	return d.Disk.Rename(from, to)
}

func (d namingDisk) check(name string) {
	s := d.of.Seat
	if ext := filepath.Ext(name); ext != ".seg" && ext != ".marks" || formatRaised(s) {
		return
	}
	// If FORMAT was lost, a start rewrites it only after it has opened the WAL.
	if d.of.Member == nil &&
		!s.Host.Tree().Exists(filepath.Join(s.Flags.DataDir, datadir.MemberName, datadir.FormatName)) {
		return
	}
	d.of.checks.Failf("older builds refuse a directory with new file names",
		"%s names a file %s before FORMAT is raised", s, name)
}
