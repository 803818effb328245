package main

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
)

func newUndoing(t *testing.T) undoing {
	address := startRecordingServer(t)
	return undoing{t, address, connectAs(t, address, "")}
}

// An API server or a kubelet renews its Lease each 10 s, and restore waits for 15 s.
func TestRestore_GetsPastALeaseThatIsRenewed(t *testing.T) {
	suite.Long(t, suite.RealTime)
	u := newUndoing(t)
	const node = kubeDefaultPrefix + "leases/kube-node-lease/one"
	u.do(clientv3.OpPut(kubeDefaultPrefix+kubeControllerLease, aLease(2)))
	u.do(clientv3.OpPut(node, aLease(8)))
	revision := u.deletedPods(kubeDefaultPrefix)[3]
	u.do(clientv3.OpPut(kubeDefaultPrefix+"pods/shop/new", anObject), clientv3.OpPut(node, aLease(8)))
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	go func() {
		for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			_, _ = u.client.Put(ctx, node, aLease(8))
		}
	}()
	code, _, said := u.try("restore", kubeDefaultPrefix, "--prefix", revision)
	if code != exitError ||
		!strings.Contains(said, "Not restored: another client changed \""+node) {
		t.Errorf("exit %d: %s", code, said)
	}
	const pods = kubeDefaultPrefix + "pods/shop/"
	u.expect(pods, map[string]string{pods + "a": anObject + " 0", pods + "b": anObject + " 0"},
		revision)
}

// No client of the API can remove a namespace and leave its objects.
func TestRestore_LeavesNoObjectsWithoutTheirNamespace(t *testing.T) {
	suite.Long(t, suite.RealTime)
	u := newUndoing(t)
	const shop = kubeDefaultPrefix + "namespaces/shop"
	before := u.do(clientv3.OpPut(kubeDefaultPrefix+kubeSystemNamespace, anObject))
	u.do(clientv3.OpPut(shop, anObject), clientv3.OpPut(kubeDefaultPrefix+"pods/shop/a", anObject))
	restore := []string{"restore", shop, fmt.Sprint("--to-revision=", before)}
	u.refused(`the namespace "shop" would orphan`, restore...)
	u.do(clientv3.OpDelete(kubeDefaultPrefix + "pods/shop/a"))
	u.ctl(restore...)
	u.expect(shop, map[string]string{}, "without objects")
}

// The key of a custom resource without a namespace is GROUP/PLURAL/NAME.
func TestRestore_ANamespaceThatIsNamedLikeAResource(t *testing.T) {
	suite.Long(t, suite.RealTime)
	u := newUndoing(t)
	const tenants = kubeDefaultPrefix + "namespaces/tenants"
	before := u.do(clientv3.OpPut(kubeDefaultPrefix+kubeSystemNamespace, anObject),
		clientv3.OpPut(kubeDefaultPrefix+"example.com/tenants/one", anObject))
	u.do(clientv3.OpPut(tenants, anObject))
	u.ctl("restore", tenants, fmt.Sprint("--to-revision=", before))
}

// A kubelet writes the status of a pod while restore waits.
func TestRestore_KeepsTheNamespaceOfAnObjectThatItPasses(t *testing.T) {
	suite.Long(t, suite.RealTime)
	u := newUndoing(t)
	const shop, pod = kubeDefaultPrefix + "namespaces/shop", kubeDefaultPrefix + "pods/shop/a"
	before := u.do(clientv3.OpPut(kubeDefaultPrefix+kubeSystemNamespace, anObject),
		clientv3.OpPut(kubeDefaultPrefix+kubeControllerLease, aLease(2)))
	u.do(clientv3.OpPut(shop, anObject))
	u.do(clientv3.OpPut(pod, anObject))
	go func() {
		for ctx := t.Context(); ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			_, _ = u.client.Put(ctx, pod, anObject)
		}
	}()
	_, _, said := u.try("restore", kubeDefaultPrefix, "--prefix", fmt.Sprint("--to-revision=", before))
	if !strings.Contains(said, pod) || len(u.state(shop)) == 0 {
		t.Errorf("the pod and its namespace do not both stay: %s", said)
	}
}
