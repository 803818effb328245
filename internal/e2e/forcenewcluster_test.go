package e2e

import (
	"maps"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// Two of three members are gone for good. The third one goes on alone, with the ids that it had, and the cluster grows again. A flag that was not dropped does not throw
// out those who came since.
func TestForceNewCluster(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := startCluster(t, 3)
	acked := putSome(t, c, "before", 20)
	before, err := c.members[0].status()
	if err != nil {
		t.Fatal(err)
	}
	left := c.members[0]
	// A quorum may have the last write without this member. Once it has an entry in its WAL, it has
	// all earlier ones, and it applies a membership change only then.
	_, err = newClient(t, left).MemberUpdate(t.Context(), before.Header.MemberId,
		[]string{left.peerURL()})
	noError(t, err)
	c.kill()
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
	if !strings.Contains(left.logText(), "an earlier start already applied") {
		t.Errorf("the log does not say that the flag is ignored:\n%s", left.logTail())
	}
	equalMembers(t, c, acked)
}
