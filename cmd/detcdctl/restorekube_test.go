package main

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/e2e/processtest"
)

// These are parts of TestUndo. They store what an API server would; kubernetes_test.go has a real
// one.

const (
	anObject    = `{"apiVersion":"v1","kind":"Thing","metadata":{"uid":"1"}}`
	terminating = `{"apiVersion":"v1","kind":"Namespace","metadata":{"uid":"1","deletionTimestamp":"x"}}`
)

// aLease is a Lease of so many seconds, with another value each time.
func aLease(seconds int) string {
	return fmt.Sprintf(`{"apiVersion":"coordination.k8s.io/v1","kind":"Lease","metadata":{"uid":"1"},`+
		`"spec":{"leaseDurationSeconds":%d,"renewTime":"%d"}}`, seconds, time.Now().UnixNano())
}

// deletedPods stores a cluster with the namespace shop, whose two pods are deleted. It returns the
// arguments that bring them back.
func (u undoing) deletedPods(prefix string) []string {
	u.Helper()
	var ops []clientv3.Op
	for _, key := range []string{kubeSystemNamespace, "namespaces/shop", "pods/shop/a", "pods/shop/b"} {
		ops = append(ops, clientv3.OpPut(prefix+key, anObject))
	}
	before := u.do(ops...)
	u.do(clientv3.OpDelete(prefix+"pods/", clientv3.WithPrefix()))
	return []string{"restore", "--match", prefix + "*/shop/*", fmt.Sprint("--to-revision=", before)}
}

// Each key of Kubernetes gets a revision, in the order in which the keys were made. Others still
// share one.
func testRestoreKubeRevisions(u undoing) {
	var before int64
	for _, kv := range [][2]string{
		{"/registry/z", "by its name"}, {"/registry/a", "by its name"},
		{"/own/protobuf", "k8s\x00..."}, {"/own/encrypted", "k8s:enc:aescbc:v1:..."}, {"/own/custom", anObject},
		{"/manifest", `{"apiVersion":"v1","kind":"Pod","metadata":{}}`}, {"/registry2", "other"},
	} {
		before = u.do(clientv3.OpPut(kv[0], kv[1]))
	}
	u.do(clientv3.OpDelete("/", clientv3.WithPrefix()))
	u.do(clientv3.OpPut("/registry/new/owner", "1"))
	now := u.do(clientv3.OpPut("/registry/new/part", "1"))
	u.ctl("restore", "/", "--prefix", "--max-txn-ops=128", fmt.Sprint("--to-revision=", before))
	var got strings.Builder
	keys := keyScan{client: u.client, key: "/", end: "0", timeout: time.Minute}
	if err := keys.watchEvents(now+1, u.do(), func(e *mvccpb.Event) {
		fmt.Fprintf(&got, "%d %s %s\n", e.Kv.ModRevision-now, e.Type, e.Kv.Key)
	}); err != nil {
		u.Fatal(err)
	}
	const want = `1 PUT /manifest
1 PUT /registry2
2 DELETE /registry/new/part
3 DELETE /registry/new/owner
4 PUT /registry/z
5 PUT /registry/a
6 PUT /own/protobuf
7 PUT /own/encrypted
8 PUT /own/custom
`
	if got.String() != want {
		u.Errorf("a watcher sees\n%swant\n%s", &got, want)
	}
}

func testRestoreKubeControllers(u undoing) {
	const prefix = "/tenants/one/"
	restore := u.deletedPods(prefix)
	u.refused("There is no Lease", restore...)

	u.do(clientv3.OpPut(prefix+kubeControllerLease, aLease(60)))
	ctx, stop := context.WithCancel(u.Context())
	stopped := make(chan struct{})
	go func() { // the controller manager
		defer close(stopped)
		for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			_, _ = u.client.Put(context.Background(), prefix+kubeControllerLease, aLease(60))
		}
	}()
	try := func(wantCode int, wantSaid string, wantPods int, args ...string) (out string) {
		u.Helper()
		code, out, said := u.try(args...)
		if pods := len(u.state(prefix + "pods/")); code != wantCode || !strings.Contains(said, wantSaid) || pods != wantPods {
			u.Errorf("%q: exit %d, %d pods, %s", args, code, pods, said)
		}
		return out
	}
	try(exitError, "kube-controller-manager is running", 0, restore...)
	try(exitSuccess, "Stop kube-controller-manager", 0, append(restore, "--dry-run")...)
	one := []string{"restore", prefix + "pods/shop/a", restore[3]}
	try(exitSuccess, "", 1, one...) // as if a client made it
	u.do(clientv3.OpPut(prefix+"pods/shop/a", anObject+" "))
	try(exitError, "kube-controller-manager is running", 1, one...) // it would replace one that was made anew
	if out := try(exitSuccess, "restart it", 2, append(restore, "--force")...); strings.Contains(out, "Done") {
		u.Errorf("over running controllers it says %s", out)
	}

	stop()
	<-stopped
	u.do(clientv3.OpPut(prefix+kubeControllerLease, aLease(1)), clientv3.OpDelete(prefix+"pods/", clientv3.WithPrefix()))
	if out := try(exitSuccess, "Now start kube-controller-manager", 2, restore...); !strings.Contains(out, "Done") {
		u.Errorf("over stopped controllers it says %s", out)
	}
	// Where the Lease is among the keys, the restore's own write is no renewal.
	before := u.do(clientv3.OpPut(prefix+kubeControllerLease, aLease(1)))
	u.do(clientv3.OpPut(prefix+kubeControllerLease, aLease(1)), clientv3.OpDelete(prefix+"pods/shop/a"))
	try(exitSuccess, "Now start", 2, "restore", prefix, "--prefix", fmt.Sprint("--to-revision=", before))
}

// A controller manager that takes over while the keys are written leaves the restore without its
// "Done".
func testRestoreKubeTakeover(u undoing) {
	restore := u.deletedPods(kubeDefaultPrefix)
	u.do(clientv3.OpPut(kubeDefaultPrefix+kubeControllerLease, aLease(1)))
	a, out, said := inProcess("detcdctl", "ETCDCTL_COMMAND_TIMEOUT=1m")
	// The relay renews the Lease when the first pod is about to be written.
	relay, address := processtest.ProxyTo(u, u.address)
	relay.Set(processtest.Fault{Tap: func(sent []byte, toServer bool) {
		if toServer && bytes.Contains(sent, []byte(anObject)) {
			_, _ = u.client.Put(u.Context(), kubeDefaultPrefix+kubeControllerLease, aLease(1))
		}
	}})
	code := a.run(append(restore, "--endpoints", address))
	if code != exitError || strings.Contains(out.String(), "Done") || !strings.Contains(said.String(), "ran meanwhile") {
		u.Errorf("exit %d, %s%s", code, out, said)
	}
}

func testRestoreKubeNamespace(u undoing) {
	const shop = kubeDefaultPrefix + "namespaces/shop"
	pods := u.deletedPods(kubeDefaultPrefix) // at revision 2
	u.ctl(append(pods, "--force")...)
	u.do(clientv3.OpPut(kubeDefaultPrefix+kubeControllerLease, aLease(1)))
	begun := u.do(clientv3.OpPut(shop, terminating))
	u.do(clientv3.OpDelete(kubeDefaultPrefix + "pods/shop/a"))
	late := fmt.Sprint("--to-revision=", u.do(clientv3.OpPut(shop, terminating+" ")))
	u.do(clientv3.OpDelete(kubeDefaultPrefix + "pods/shop/b"))
	u.refused("Restore its key", pods...)
	u.do(clientv3.OpDelete(shop))
	u.refused("Restore its key", pods...)

	last := fmt.Sprintf("was already terminating. The last revision before that is %d.", begun-1)
	u.refused(last, "restore", shop, late)
	u.ctl("restore", shop, pods[3])
	u.refused(last, append(pods[:3:3], late)...)
	u.ctl(pods...)
	if got := u.state(kubeDefaultPrefix + "pods/"); len(got) != 2 {
		u.Errorf("the pods are %v", got)
	}
	u.ctl("compaction", "--physical", fmt.Sprint(begun))
	u.refused("Earlier revisions are compacted", "restore", shop, late)
}

// A user who can't see whether controllers run is told so. One who restores other keys needs no
// more rights.
func testRestoreKubeRights(u undoing) {
	u.do(clientv3.OpPut("/registry/pods/plain/a", "1"), clientv3.OpPut("/registry/pods/plain/b", "1"))
	restore := append(u.deletedPods(kubeDefaultPrefix), "--user=ann:ann")
	at := u.do(clientv3.OpPut("/app/a", "\xd9\xd9\xf7 any CBOR begins as Kubernetes' does"))
	own := []string{"restore", "/app/a", "--user=ann:ann", "--to-revision", fmt.Sprint(at)}
	u.do(clientv3.OpDelete("/app/a"))
	for _, command := range []string{
		"user add root:root", "user grant-role root root", "user add ann:ann", "role add pods", "user grant-role ann pods",
		"role grant-permission pods readwrite /registry/pods/ --prefix",
		"role grant-permission pods readwrite /app/ --prefix", "auth enable",
	} {
		u.ctl(strings.Fields(command)...)
	}
	restore[2] = "/registry/pods/shop/*"
	if code, _, said := u.try(restore...); code != exitError || !strings.Contains(said, "may not read Kubernetes namespaces") {
		u.Errorf("exit %d, %s", code, said)
	}
	u.ctl(append(restore, "--force")...)
	u.ctl(own...)
	restore[2] = "/registry/pods/plain/*"
	if out := u.ctl(restore...); !strings.Contains(out, "come back: 2") || !strings.Contains(out, "Done") {
		u.Errorf("it prints %s", out)
	}
}
