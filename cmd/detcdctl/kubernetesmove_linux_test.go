package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/e2e/kubetest"
	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// A running control plane moves from etcd to a shadow, by the cut-over of docs/migration.md.
// kube-controller-manager and kube-scheduler keep their leadership, with their default timeouts.
func TestKubernetes_MovesToAShadow(t *testing.T) {
	kube := kubetest.New(t)
	megabytes, err := strconv.Atoi(cmp.Or(os.Getenv("KUBE_MB"), "50"))
	if err != nil {
		t.Fatalf("KUBE_MB: %v", err)
	}
	stock, err := processtest.Etcd(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	quota := fmt.Sprint("--quota-backend-bytes=", int64(2000+2*megabytes)*1e6)
	etcd := newCluster(t, stock, 3, quota).start()
	fill(etcd, megabytes)
	kube.StartAPIServer(etcd.endpoints())
	kube.StartControllers()
	kube.StartScheduler()
	kube.Do("POST", "/api/v1/namespaces", `{"metadata": {"name": "shop"}}`)
	const path = shop + "/configmaps"
	const rootCA = "kube-root-ca.crt"
	kube.Eventually("the controllers have added their ConfigMap", func() error {
		return kube.Try("GET", path+"/"+rootCA, "", nil)
	})
	watched := kube.Watching(path, kube.List(path).Metadata.ResourceVersion)
	w := startWriter(t, kube, path)

	shadow := newCluster(t, serverBinary(t), 3, quota, "--follow="+etcd.endpoints()).start()
	t.Log(shadow.comesTo("follow status", exitSuccess, ready))
	// The API server counts how often a cache of its own has begun with a list of the store.
	const lists = "apiserver_watch_cache_initializations_total"
	listed := kube.Metric(lists)
	leaders := leadersAfter(kube, time.Now())

	promote := shadow.begin("follow promote --yes")
	promote.says(stopThem, 1)
	frozen := time.Now()
	etcd.kill()
	stopped := time.Now()
	t.Log(promote.ends(exitSuccess))
	promoted := time.Now()
	shadow.flags = []string{quota}
	var back time.Time
	for i := range 3 {
		shadow.terminate(i)()
		shadow.clients[i] = etcd.clients[i]
		shadow.startMember(i)
		shadow.comesTo("endpoint health", exitSuccess)
		back = cmp.Or(back, time.Now())
	}
	kube.Eventually("a write is acknowledged", w.wroteAfter(time.Now()))
	if now := leadersAfter(kube, time.Now()); !slices.Equal(now, leaders) {
		t.Errorf("the leaders were %q, and are %q", leaders, now)
	}
	acknowledged := w.stop()

	var stored []string
	for _, o := range kube.List(path).Items {
		stored = append(stored, o.Metadata.Name)
	}
	for _, a := range acknowledged {
		if _, found := slices.BinarySearch(stored, a.name); !found {
			t.Errorf("%s was acknowledged, and is lost", a.name)
		}
	}
	// The list may be of the API server's cache.
	shadow.begin("get --prefix /registry/configmaps/shop/ --count-only -w fields").
		ends(exitSuccess, fmt.Sprintf("\"Count\" : %d\n", len(stored)))
	seen := []string{rootCA}
	for len(seen) < len(stored) {
		event := watched()
		if event.Type != "ADDED" {
			t.Fatalf("after %d events the watch has %+v", len(seen), event)
		}
		seen = append(seen, event.Object.Metadata.Name)
	}
	if slices.Sort(seen); !slices.Equal(seen, stored) {
		t.Errorf("the watch has seen %q, and there are %q", seen, stored)
	}
	if now := kube.Metric(lists); now != listed || listed == 0 {
		t.Errorf("%s was %v, and is %v", lists, listed, now)
	}

	// The last write before the freeze stands for it, so the pause is rather less.
	next := slices.IndexFunc(acknowledged, func(a written) bool { return a.at.After(stopped) })
	if next < 1 {
		t.Fatal("nothing was written before the freeze")
	}
	last, first := acknowledged[next-1].at, acknowledged[next].at
	t.Logf("%d MB, %d writes. From the freeze to the next write: %.1f s. Freeze %.1f s, "+
		"promotion %.1f s, first member on etcd's port %.1f s.",
		megabytes, len(acknowledged), first.Sub(last).Seconds(), frozen.Sub(last).Seconds(),
		promoted.Sub(stopped).Seconds(), back.Sub(promoted).Seconds())
}

// leadersAfter waits until both leader leases are renewed after a time, and returns who has held
// them since when. A program that loses its lease exits, which fails the test.
func leadersAfter(kube *kubetest.Cluster, then time.Time) (leaders []string) {
	const leases = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/"
	for _, name := range []string{"kube-controller-manager", "kube-scheduler"} {
		var lease struct {
			Spec struct {
				HolderIdentity, AcquireTime string
				RenewTime                   time.Time
			}
		}
		kube.Eventually(name+" renews its lease", func() error {
			err := kube.Try("GET", leases+name, "", &lease)
			if err == nil && !lease.Spec.RenewTime.After(then) {
				return fmt.Errorf("last renewed at %v", lease.Spec.RenewTime)
			}
			return err
		})
		leaders = append(leaders, lease.Spec.HolderIdentity+" since "+lease.Spec.AcquireTime)
	}
	return leaders
}

// terminate stops members at once, as a service manager does. wait waits for their ends.
func (c *processCluster) terminate(members ...int) (wait func()) {
	for _, i := range members {
		if err := c.members[i].Process().Signal(syscall.SIGTERM); err != nil {
			c.t.Fatal(err)
		}
	}
	return func() {
		for _, i := range members {
			if !c.members[i].Process().ExitsWithin(suite.Timeout()) {
				c.t.Fatalf("%s does not stop", c.clients[i])
			}
		}
	}
}

// fill stores values of 10 kB beside the API server's, which would keep them all in its memory.
func fill(c *processCluster, megabytes int) {
	client, value := c.client(), make([]byte, 10_000)
	for mb := range megabytes {
		var puts []clientv3.Op
		for i := range 100 {
			_, _ = rand.Read(value) // it never fails
			puts = append(puts, clientv3.OpPut(fmt.Sprintf("/filling/%d/%d", mb, i), string(value)))
		}
		c.until("a megabyte is stored", func() (bool, string) {
			ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
			defer cancel()
			_, err := client.Txn(ctx).Then(puts...).Commit()
			return err == nil, fmt.Sprint(err)
		})
	}
}

// writer makes one object after the other, whatever fails.
type writer struct {
	stop func() []written

	mu           sync.Mutex
	acknowledged []written
}

type written struct {
	name string
	at   time.Time
}

func startWriter(t *testing.T, kube *kubetest.Cluster, path string) *writer {
	ctx, cancel := context.WithCancel(t.Context())
	w, ended := &writer{}, make(chan struct{})
	go func() {
		defer close(ended)
		for n := 0; ctx.Err() == nil; n++ {
			name := fmt.Sprintf("c%06d", n)
			if kube.Try("POST", path, fmt.Sprintf(`{"metadata": {"name": %q}}`, name), nil) == nil {
				w.mu.Lock()
				w.acknowledged = append(w.acknowledged, written{name, time.Now()})
				w.mu.Unlock()
			}
			time.Sleep(50 * time.Millisecond)
		}
	}()
	w.stop = func() []written {
		cancel()
		<-ended
		return w.acknowledged
	}
	return w
}

func (w *writer) wroteAfter(then time.Time) func() error {
	return func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if n := len(w.acknowledged); n == 0 || w.acknowledged[n-1].at.Before(then) {
			return fmt.Errorf("there are only the %d from before", n)
		}
		return nil
	}
}
