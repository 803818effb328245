package check

import (
	"path/filepath"
	"strings"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/sim/cluster"
)

func (c *Checks) addFileNameChecks() {
	c.On.Wiring.Add(func(p *cluster.Process, ports *node.Ports) {
		ports.WALDisk = nameCheckedDisk{ports.WALDisk, c.stateOf(p)}
		ports.SnapshotDisk = nameCheckedDisk{ports.SnapshotDisk, c.stateOf(p)}
	})
	c.On.Started.Add(func(p *cluster.Process) {
		for _, disk := range cluster.DiskNames {
			names, _ := p.Replica.Host.Disk(disk).List() // never fails
			for _, name := range names {
				if filepath.Ext(name) == ".log" {
					c.Failf("a start finishes the renaming of files", "%s has %s", p.Replica, name)
				}
			}
		}
	})
}

// formatFileUpgraded reports whether builds before format.FileNames refuse a member's directory.
func formatFileUpgraded(s *cluster.Replica) bool {
	path := filepath.Join(s.Flags.DataDir, datadir.MemberName, datadir.FormatName)
	text, err := s.Host.Tree().Read(path)
	return err == nil && strings.Contains(text, "\nformat 3\n")
}

// nameCheckedDisk checks the names that a member gives to its files.
type nameCheckedDisk struct {
	port.Disk
	owner *processState
}

// Create implements port.Disk.
func (d nameCheckedDisk) Create(name string, size int64) (port.File, error) {
	d.checkName(name)
	return d.Disk.Create(name, size)
}

// Rename implements port.Disk.
func (d nameCheckedDisk) Rename(from, to string) error {
	d.checkName(to)
	return d.Disk.Rename(from, to)
}

func (d nameCheckedDisk) checkName(name string) {
	s := d.owner.Replica
	if ext := filepath.Ext(name); ext != ".seg" && ext != ".marks" || formatFileUpgraded(s) {
		return
	}
	d.owner.checks.Failf("older builds refuse a directory with new file names",
		"%s names a file %s before FORMAT is raised", s, name)
}
