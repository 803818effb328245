package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/netio/atrest"
	"github.com/detcd/detcd/node/offline"
)

// Two of three members are gone for good. The third one goes on alone, with the ids that it had, and the cluster grows again. A flag that was not dropped does not throw
// out those who came since.
func TestForceNewCluster(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	acked := putSome(t, c, "before", 20)
	before, err := c.members[0].status()
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range c.members {
		m.kill()
	}
	left := c.members[0]
	c.members = c.members[:1]
	left.flags = append(left.flags, "--force-new-cluster")
	left.start()
	left.awaitServing()
	after, err := left.status()
	if err != nil {
		t.Fatal(err)
	}
	if after.Header.ClusterId != before.Header.ClusterId || after.Header.MemberId != before.Header.MemberId {
		t.Errorf("the ids were %v, and are %v", before.Header, after.Header)
	}
	equalMembers(t, c, acked)
	joining, _ := c.addMember(left, false)
	joining.start()
	c.awaitServing()
	maps.Copy(acked, putSome(t, c, "after", 20))
	left.kill()
	left.start() // with the flag
	c.awaitServing()
	list, err := newClient(t, left).MemberList(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if len(list.Members) != 2 {
		t.Errorf("the members are %v, want two", list.Members)
	}
	if !strings.Contains(left.logText(), "carried out at an earlier start") {
		t.Errorf("the log does not say that the flag is ignored:\n%s", left.logTail())
	}
	equalMembers(t, c, acked)
}

// Two of three members are gone for good. The data of the third one becomes a new cluster, to which one of the others belongs from the beginning. A member of the old cluster that comes back
// after all finds nobody.
func TestRecover_BeginsANewCluster(t *testing.T) {
	t.Parallel()
	ownFiles(t)
	c := startCluster(t, 3)
	acked := putSome(t, c, "before", 20)
	for _, m := range c.members {
		m.kill()
	}
	// The one with the latest entries is found as an operator finds it.
	var done offline.Recovered
	var left, kept, back *member
	err := offline.ErrLaterEntries
	for i := 0; i < 3 && errors.Is(err, offline.ErrLaterEntries); i++ {
		left, kept, back = c.members[i], c.members[(i+1)%3], c.members[(i+2)%3]
		done, err = atrest.Recover(atrest.Recovery{DataDir: left.dir, Others: []string{kept.dir, back.dir}, KeepMembers: []string{kept.name}})
	}
	if err != nil {
		t.Fatal(err)
	}
	left.start()
	left.awaitServing()
	back.start() // it waits for a majority of the old cluster
	t.Cleanup(back.kill)

	if err := os.RemoveAll(kept.dir); err != nil {
		t.Fatal(err)
	}
	kept.flags = append(kept.flags, "--initial-cluster-state=existing", "--initial-cluster="+done.InitialCluster())
	kept.start()
	client := newClient(t, left)
	eventually(t, kept.name+" is promoted", func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		_, err := client.MemberPromote(ctx, uint64(done.Kept[0].ID))
		return err
	})
	c.members = []*member{left, kept}
	c.awaitServing()
	maps.Copy(acked, putSome(t, c, "after", 20))
	equalMembers(t, c, acked)
	s, err := left.status()
	if err != nil {
		t.Fatal(err)
	}
	if s.Header.ClusterId != done.Cluster || done.Cluster == done.Before {
		t.Errorf("the cluster is %x, and was to be %x in place of %x", s.Header.ClusterId, done.Cluster, done.Before)
	}
}

// One member finds its log damaged, and then another one has lost its disk. With --repair-from-peers each is replaced by a new member that votes in the end, and nothing is lost.
func TestRepairFromPeers(t *testing.T) {
	t.Parallel()
	ownFiles(t)
	c := startCluster(t, 3, "--repair-from-peers", "--strict-reconfig-check=false") // without the check nobody has to be there for 5 s
	acked := putSome(t, c, "before", 20)
	damaged, lost := c.members[0], c.members[1]
	for round, m := range []*member{damaged, lost} {
		before, err := m.status()
		if err != nil {
			t.Fatal(err)
		}
		m.kill()
		kept := filepath.Join(m.dir, fmt.Sprintf("damaged-%x", before.Header.MemberId))
		if m == damaged {
			flip(t, m.segments(t)[0], 500)
		} else if err := os.RemoveAll(m.dir); err != nil {
			t.Fatal(err)
		}
		maps.Copy(acked, putThrough(t, newClient(t, c.others(m)...), fmt.Sprint("meanwhile", round), 20))
		m.start()
		eventually(t, m.name+" votes again, as a new member", func() error {
			after, err := m.status()
			if err == nil && (after.IsLearner || after.Header.MemberId == before.Header.MemberId) {
				err = fmt.Errorf("it is %v", after)
			}
			return err
		})
		if _, err := os.Stat(kept); err != nil {
			t.Errorf("the old data is not kept: %v", err)
		}
	}
	c.awaitServing()
	maps.Copy(acked, putSome(t, c, "after", 20))
	equalMembers(t, c, acked)
	list, err := newClient(t, damaged).MemberList(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if len(list.Members) != 3 {
		t.Errorf("the members are %v, want three", list.Members)
	}
}
