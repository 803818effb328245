package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/node/inspectpb"
)

// This file is what the tests of a shadow share.

// newSource makes a cluster of stock etcd without starting it.
func newSource(t *testing.T, n int, flags ...string) *cluster {
	t.Helper()
	ownFiles(t)
	binary := stockServer(t)
	c := newCluster(t, n, append([]string{"--logger=zap", "--bcrypt-cost=4"}, flags...)...)
	for _, m := range c.members {
		m.runBuild(binary)
	}
	return c
}

func (c *cluster) startAll() *cluster {
	c.t.Helper()
	for _, m := range c.members {
		m.start()
	}
	c.awaitServing()
	return c
}

// followFlag names all members of a source.
func followFlag(source *cluster) string {
	var urls []string
	for _, m := range source.members {
		scheme := "http://"
		if m.tls != nil {
			scheme = "https://"
		}
		urls = append(urls, scheme+m.client)
	}
	return "--follow=" + strings.Join(urls, ",")
}

// shadowOf is a cluster that follows another, with a client.
type shadowOf struct {
	*cluster
	t      *testing.T
	source *cluster
	client *clientv3.Client
}

const compareOften = "--follow-compare-interval=500ms"

// startShadow waits until all its members follow.
func startShadow(t *testing.T, source *cluster, n int, flags ...string) *shadowOf {
	t.Helper()
	flags = append([]string{followFlag(source), compareOften}, flags...)
	s := &shadowOf{cluster: newCluster(t, n, flags...), t: t, source: source}
	for _, m := range s.members {
		m.start()
	}
	for _, m := range s.members {
		m.login = source.members[0].login
		awaitLine(t, m, "shadow phase changed", "following")
	}
	s.awaitServing()
	s.client = newClient(t, s.members...)
	return s
}

func (s *shadowOf) calls() inspectpb.ShadowClient {
	return inspectpb.NewShadowClient(s.client.ActiveConnection())
}

// await waits for a status of some member. A shadow that stops instead fails the test.
func (s *shadowOf) await(what string, is func(*inspectpb.ShadowStatus) bool) (
	status *inspectpb.ShadowStatus) {
	s.t.Helper()
	eventually(s.t, what, func() (err error) {
		ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Second)
		defer cancel()
		status, err = s.calls().Status(ctx, &inspectpb.ShadowStatusRequest{})
		if err != nil || is(status) {
			return err
		}
		if status.GetStopped() != "" {
			s.t.Fatalf("%s: the shadow has stopped: %v", what, status)
		}
		time.Sleep(50 * time.Millisecond)
		return fmt.Errorf("its status is %v", status)
	})
	return status
}

func (s *shadowOf) awaitPhase(phase string) *inspectpb.ShadowStatus {
	s.t.Helper()
	return s.await("the shadow is "+phase, func(now *inspectpb.ShadowStatus) bool {
		return now.GetPhase() == phase
	})
}

// awaitEqual waits until the shadow has found the hashes equal, with all that the source has now.
func (s *shadowOf) awaitEqual(when string) {
	s.t.Helper()
	begin, head := time.Now(), headRevision(s.t, s.source)
	s.await("equal hashes "+when, func(now *inspectpb.ShadowStatus) bool {
		return now.GetEqualRevision() >= head
	})
	s.t.Logf("%s: equal at revision %d, after %v", when, head, time.Since(begin))
}

// sameHashes asks all members of both clusters by itself. The source must be at rest.
func (s *shadowOf) sameHashes() {
	s.t.Helper()
	theirs := newClient(s.t, s.source.members...)
	eventually(s.t, "all members have one hash", func() error {
		ctx, cancel := context.WithTimeout(s.t.Context(), 20*time.Second)
		defer cancel()
		seen := map[string][]string{}
		for client, c := range map[*clientv3.Client]*cluster{theirs: s.source, s.client: s.cluster} {
			for _, m := range c.members {
				h, err := client.HashKV(ctx, m.client, 0)
				if err != nil {
					return err
				}
				text := fmt.Sprint(h.Header.Revision, max(0, h.CompactRevision), h.Hash)
				seen[text] = append(seen[text], m.client)
			}
		}
		if len(seen) > 1 {
			time.Sleep(100 * time.Millisecond)
			return fmt.Errorf("revision, compaction and hash: %v", seen)
		}
		return nil
	})
}

func (s *shadowOf) command(c *inspectpb.ShadowCommand) {
	s.t.Helper()
	eventually(s.t, c.GetAction().String(), func() error {
		ctx, cancel := context.WithTimeout(s.t.Context(), 10*time.Second)
		defer cancel()
		_, err := s.calls().Command(ctx, c)
		return err
	})
}

// awaitStopped waits until the shadow has stopped for that reason, and says so in all its ways.
func (s *shadowOf) awaitStopped(why string) {
	s.t.Helper()
	status := s.await("the shadow stops", func(now *inspectpb.ShadowStatus) bool {
		return now.GetStopped() != ""
	})
	if !strings.Contains(status.GetStopped(), why) {
		s.t.Errorf("it has stopped as %s", status.GetStopped())
	}
	for _, m := range s.members {
		awaitLine(s.t, m, "the shadow has stopped following", why)
		eventually(s.t, "the metric is set", func() error {
			if metric(s.t, m, "detcd_follow_stopped") != 1 {
				return errors.New("it is not")
			}
			return nil
		})
	}
	if _, err := s.client.Get(s.t.Context(), "k"); err == nil || !strings.Contains(err.Error(), why) {
		s.t.Errorf("a linearizable read: %v", err)
	}
}
