package e2e

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// A cluster whose third machine failed at once has users, membership changes and backups.
func TestAbsentInitialMember_HoldsNothingUp(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	backups := t.TempDir()
	c := newCluster(t, 3, "--backup-to", "file://"+filepath.ToSlash(backups))
	c.startAll()
	absent := c.members[2]
	absent.kill()
	c.members = c.members[:2]
	c.awaitServing()
	acked := putSome(t, c, "k", 5)
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	follower := newClient(t, c.others(c.leader())...)
	if _, err := follower.UserAdd(ctx, "someone", "secret"); err != nil {
		t.Errorf("user add: %v", err)
	}
	eventually(t, "a full backup is uploaded", func() error {
		if found, _ := filepath.Glob(filepath.Join(backups, "*", "base", "*")); len(found) == 0 {
			return errors.New("there is none")
		}
		return nil
	})
	list, err := follower.MemberList(ctx)
	if err != nil {
		t.Fatal(err)
	}
	var id uint64
	for _, m := range list.Members {
		if m.PeerURLs[0] == absent.peerURL() {
			id = m.ID
		}
	}
	if _, err := follower.MemberUpdate(ctx, id, []string{"http://" + freeAddress(t)}); err != nil {
		t.Errorf("member update: %v", err)
	}
	if left, err := follower.MemberRemove(ctx, id); err != nil || len(left.Members) != 2 {
		t.Errorf("member remove: %v, %v", left, err)
	}
	equalMembers(t, c, acked)
}

// A member stops the moment that a new cluster serves.
func TestNewCluster_AddsALearnerWhileAMemberIsDown(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := startCluster(t, 5)
	c.members[4].kill()
	learner := []string{"http://" + freeAddress(t)}
	client := newClient(t, c.members[0])
	eventually(t, "a learner is added", func() error { // peers count as healthy after 5 s
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, err := client.MemberAddAsLearner(ctx, learner)
		return err
	})
}
