package node_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
)

// heldSurvivor returns the last leader of a stopped cluster with a held format and value files.
func heldSurvivor(t *testing.T) *node.TestMember {
	c := node.NewHeldCluster(t, func(c *core.Config) { c.Limits.ValueMemory = 1 })
	s := c.Leader()
	for i := range 5 {
		s.Apply(node.PutValue(fmt.Sprint("key", i), fmt.Sprintf("%2000d", i)))
	}
	c.Run(5 * time.Second)
	s.RenewSnapshot()
	c.Run(time.Second)
	for _, m := range c.Seats() {
		m.Kill()
	}
	return s
}

// noSnapshots is a disk on which the last step of writing a snapshot fails.
type noSnapshots struct{ port.Disk }

func (d noSnapshots) Rename(from, to string) error {
	if strings.Contains(to, "snap") {
		return errInterrupted
	}
	return d.Disk.Rename(from, to)
}

func TestForceNewCluster_AFailureInAHeldFormatLeavesNoCopy(t *testing.T) {
	s := heldSurvivor(t)
	before, ports := s.Names("values-"), s.Ports()
	ports.SnapshotDisk = noSnapshots{ports.SnapshotDisk}
	_, _, err := offline.ForceNewCluster(s.Config(), ports)
	if after := s.Names("values-"); err == nil || len(before) == 0 || !slices.Equal(before, after) {
		t.Errorf("the files %v have become %v, with the error %v", before, after, err)
	}
}

func TestForceNewCluster_ACrashLoopInAHeldFormatLeavesOneCopy(t *testing.T) {
	s := heldSurvivor(t)
	var counts []int
	for range 3 {
		crashed := s.Disk().Clone()
		if _, _, err := offline.ForceNewCluster(s.Config(), s.Ports()); err != nil {
			t.Fatal(err)
		}
		written := append(s.Names("snap-"), s.Names("values-")...)
		for _, name := range written {
			crashed.Put(name, s.Disk().Content(name)) // all but the WAL's batch
		}
		s.SetDisk(crashed)
		counts = append(counts, len(written))
	}
	if counts[2] != counts[0] {
		t.Errorf("the attempts leave %v files", counts)
	}
}

// The operator then repeats the forced start, or brings all members back.
func TestForceNewCluster_SurvivesACrashInAHeldFormat(t *testing.T) {
	for _, repeats := range []bool{false, true} {
		s := heldSurvivor(t)
		crashed := s.Disk().Clone()
		force := func() {
			if _, _, err := offline.ForceNewCluster(s.Config(), s.Ports()); err != nil {
				t.Fatal(err)
			}
		}
		force()
		for _, name := range append(s.Names("snap-"), s.Names("values-")...) {
			crashed.Put(name, s.Disk().Content(name)) // all but the WAL's batch
		}
		s.SetDisk(crashed)
		starting := s.Cluster().Seats()
		if repeats {
			force()
			starting = []*node.TestMember{s}
		}
		for _, m := range starting {
			m.Open()
		}
		s.Cluster().Leader().Apply(node.Put("after", 0))
		s.Cluster().Run(time.Minute)
		if s.Failure() != nil || s.View().Keys() != 7 || len(s.View().Members()) != len(starting) {
			t.Errorf("repeated: %v: the members are %v, and the error is %v",
				repeats, s.View().Members(), s.Failure())
		}
	}
}
