package runbook_test

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/cmd/internal/runbook"
)

func TestNoSpace(t *testing.T) {
	t.Parallel()
	runbook.Twice(t, func(s *runbook.Site, interrupted bool) {
		c, m := bootstrapDetcd(s, "ETCD_QUOTA_BACKEND_BYTES=4000000")
		root := c[0].Client()
		var err error
		for i := 0; err == nil && i < 100; i++ {
			_, err = root.Put(s.T.Context(), fmt.Sprint("logs/", i), strings.Repeat("x", 200_000))
		}
		if !errors.Is(err, rpctypes.ErrNoSpace) {
			s.T.Fatalf("filling the store: %v", err)
		}
		r := s.Open("maintenance.md#recover-from-nospace")
		r.Fill("PREFIX", "logs/")
		r.Step(1).Until(m[0]) // the alarm follows the first refusal
		r.Step(2).On(m[0])
		r.Step(3).On(m[0])
		if interrupted {
			r.Step(4).InterruptAfter(1, m[0])
		}
		r.Step(4).On(m[0])
		r.Step(5).Until(m[0])
		if alarms := m[0].Sh("detcdctl alarm list"); alarms != "" {
			s.T.Errorf("alarms remain: %s", alarms)
		}
	})
}

func TestMembership(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	runbook.Twice(t, func(s *runbook.Site, interrupted bool) {
		c, m := bootstrapDetcd(s)
		m4 := s.Machine(4)
		added := s.Configure("detcd", 2379, m4)[0]
		addMember(s, m4, interrupted)
		s.Use(runbook.Cluster{c[1], c[2], added})
		removeMember(s, m[0], c[0].ID())

		move := s.Open("maintenance.md#change-a-peer-url")
		move.Fill("ID", c[1].ID(), "URL", "https://"+m[1].IP+":2390")
		if interrupted {
			move.Step(1).InterruptAfter(1, m[1])
		}
		move.Step(1).On(m[1])
		move.Step(2).On(m[1])
	})
}

func addMember(s *runbook.Site, m *runbook.Machine, interrupted bool) {
	r := s.Open("maintenance.md#add-a-member")
	output := r.Step(1).Until(m)
	r.Fill("ID", regexp.MustCompile(`(\w+) added`).FindStringSubmatch(output)[1])
	if interrupted {
		r.Step(2).InterruptAfter(2, m)
		m.Service("detcd").Kill()
	}
	r.Step(2).On(m)
	r.Step(3).Until(m)
}

func removeMember(s *runbook.Site, m *runbook.Machine, id string) {
	r := s.Open("maintenance.md#remove-a-member")
	r.Fill("ID", id)
	r.Step(1).Until(m)
	r.Step(2).On(m)
}
