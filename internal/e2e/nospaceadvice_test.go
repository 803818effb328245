package e2e

import (
	"errors"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// One member has a lower quota, and rejects a large write. The operator follows `top`.
func TestNoSpace_TopsAdviceLeadsToTheCause(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := newCluster(t, 2, "--alarm-auto-disarm=false")
	low, other := c.members[0], c.members[1]
	low.flags = append(low.flags, "--quota-backend-bytes=500000")
	low.start()
	other.start()
	c.awaitServing()
	client := newClient(t, low)
	eventually(t, "a large write is rejected", func() error {
		_, err := client.Put(t.Context(), "large", strings.Repeat("v", 1<<20))
		if errors.Is(err, rpctypes.ErrNoSpace) {
			return nil
		}
		return errors.Join(errors.New("it is not"), err)
	})
	awaitTop(t, other, "top --cluster` shows its cause")
	awaitTop(t, other, "Run `detcdctl alarm disarm`", "--cluster")
	runs(t, processtest.ThisBuild.Binary(t, "detcdctl"), "--endpoints="+other.client, "alarm", "disarm")
	put(t, client, "small", "v")
}
