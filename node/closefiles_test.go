package node

import (
	"errors"
	"testing"
)

// onHostDisk returns a stopped member with data on its host's disk, which tracks open files.
func onHostDisk(t *testing.T) *testMember {
	c := newSeats(t, 1, nil)
	s := c.testMember(1)
	s.disk = s.host.Disk("data")
	s.open()
	c.elect(1).putK("v")
	s.host.Exit()
	return s
}

// A program that embeds a member outlives it, however the member ends.
func TestCloseFiles_LeavesNoFileOpen(t *testing.T) {
	stop := func(s *testMember) {
		stopped := false
		s.turn(func() { s.member.Stop(func() { stopped = true }) })
		s.c.until("it has stopped", func() bool { return stopped })
	}
	for name, end := range map[string]func(*testMember){
		"the start is given up": func(*testMember) {},
		"it fails": func(s *testMember) {
			s.turn(func() { s.member.env.Fail(errors.New("input/output error")) })
			stop(s)
		},
		"it stops": stop,
	} {
		t.Run(name, func(t *testing.T) {
			s := onHostDisk(t)
			s.open()
			if open, _ := s.disk.OpenFiles(); len(open) == 0 {
				t.Fatal("the disk does not track open files")
			}
			end(s)
			ops := s.disk.Ops
			if err := s.member.CloseFiles(); err != nil {
				t.Error(err)
			}
			if open, _ := s.disk.OpenFiles(); len(open) > 0 || s.disk.Ops != ops {
				t.Errorf("%v stay open, after %d changes of the disk", open, s.disk.Ops-ops)
			}
		})
	}
}

func TestOpen_AFailureLeavesNoFileOpen(t *testing.T) {
	for failAt := 1; ; failAt++ {
		s := onHostDisk(t)
		s.host.Begin()
		s.disk.FailAt = s.disk.Ops + failAt
		_, err := Open(s.config(), s.ports())
		if s.disk.Ops < s.disk.FailAt {
			if failAt == 1 {
				t.Error("no operation has failed")
			}
			return
		}
		if open, _ := s.disk.OpenFiles(); err != nil && len(open) > 0 {
			t.Errorf("%v stay open after %v", open, err)
		}
	}
}
