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

	"github.com/detcd/detcd/netio/kubetest"
	"github.com/detcd/detcd/netio/processtest"
)

// A running API server moves from etcd to a shadow, as docs/migration.md tells. It is not told.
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
	kube.Do("POST", "/api/v1/namespaces", `{"metadata": {"name": "shop"}}`)
	const path = shop + "/configmaps"
	watched := kube.Watching(path, kube.List(path).Metadata.ResourceVersion)
	w := startWriter(t, kube, path)

	shadow := newCluster(t, serverBinary(t), 3, quota, "--follow="+etcd.endpoints()).start()
	t.Log(shadow.comesTo("follow status", exitSuccess, ready))
	// The API server counts how often a cache of its own has begun with a list of the store.
	const lists = "apiserver_watch_cache_initializations_total"
	listed := kube.Metric(lists)

	promote, typing := promoteOnTerminal(t, shadow)
	promote.says(stopThem, 1)
	frozen := time.Now()
	etcdEnds := etcd.terminate(0, 1, 2)
	promote.says("Type yes", 1)
	t.Logf("etcd is seen to be stopped %.1f s after the signal", time.Since(frozen).Seconds())
	etcdEnds() // as the question asks
	stopped := time.Now()
	typing("yes\n")
	t.Log(promote.ends(exitSuccess))
	promoted := time.Now()
	// One after the other, so that the first to be back has a majority. The leader goes last.
	leader := shadow.leader()
	shadow.flags = []string{quota}
	var back time.Time
	for n := range 3 {
		i := (leader + 1 + n) % 3
		shadow.terminate(i)()
		shadow.clients[i] = etcd.clients[i]
		shadow.startMember(i)
		shadow.comesTo("endpoint health", exitSuccess)
		back = cmp.Or(back, time.Now())
		kube.Eventually("a write is acknowledged", w.wroteAfter(time.Now()))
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
	var seen []string
	for range stored {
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
	t.Logf("%d MB, %d writes. From the freeze to the next write: %.1f s, etcd's own stop (%.1f s) "+
		"aside; the goal is 15 s. Until frozen %.1f s, promoted %.1f s, a member on etcd's port %.1f s.",
		megabytes, len(acknowledged), (first.Sub(last) - stopped.Sub(frozen)).Seconds(),
		stopped.Sub(frozen).Seconds(), frozen.Sub(last).Seconds(), promoted.Sub(stopped).Seconds(),
		back.Sub(promoted).Seconds())
}

// terminate stops members at once, as a service manager does. wait waits for their ends.
func (c *processCluster) terminate(members ...int) (wait func()) {
	for _, i := range members {
		if err := c.running[i].Signal(syscall.SIGTERM); err != nil {
			c.t.Fatal(err)
		}
	}
	return func() {
		for _, i := range members {
			if !c.running[i].EndsWithin(clusterPatience) {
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
