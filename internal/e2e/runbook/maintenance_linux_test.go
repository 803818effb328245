package runbook_test

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/e2e/runbook"
	"github.com/detcd/detcd/internal/testutil/suite"
)

func TestNoSpace(t *testing.T) {
	suite.Long(t, suite.RealTime)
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

		changePeerURL(s, c[1], "https://"+m[1].IP+":2390", m[1], m[2], m4)
	})
}

func changePeerURL(s *runbook.Site, v *runbook.Service, url string, all ...*runbook.Machine) {
	r := s.Open("maintenance.md#change-a-peer-url")
	r.Fill("ID", v.ID(), "OLD", v.Get("ETCD_INITIAL_ADVERTISE_PEER_URLS"), "URL", url)
	r.Step(1).Until(v.Machine)
	r.Step(2).On(all...)
	r.Step(3).On(v.Machine)
}

func TestReplaceMemberAfterEnablingPeerTLS(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	runbook.Run(t, func(s *runbook.Site) {
		m := s.Machines(1, 2, 3)
		c := s.Configure("detcd", 2379, m...)
		for _, machine := range m {
			machine.Sh("sed -i /:2380/s/https/http/g /etc/default/detcd")
		}
		s.Bootstrap(c)
		for _, v := range c {
			changePeerURL(s, v, "https://"+v.Machine.IP+":2380", m...)
		}
		c[2].Kill()
		m[2].Sh("rm -r /var/lib/detcd")
		repair(s, m[2])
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
