package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	coordination "k8s.io/api/coordination/v1"
	core "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	watchtools "k8s.io/client-go/tools/watch"

	"github.com/detcd/detcd/internal/e2e/processtest"
)

// TestAPIServer does what clusters live on, with each version of kube-apiserver that was built, on one member and on three.
func TestAPIServer(t *testing.T) {
	server, programs := os.Getenv("DETCD_E2E_SERVER"), strings.Fields(os.Getenv("KUBE_APISERVERS"))
	if server == "" || len(programs) == 0 {
		t.Fatalf("run this by `make e2e-kube`: the server under test is %q, and kube-apiserver %q", server, programs)
	}
	tls := certificates(t)
	for _, program := range programs {
		for _, members := range []int{1, 3} {
			t.Run(fmt.Sprintf("%s/members=%d", strings.TrimPrefix(filepath.Base(program), "kube-apiserver-"), members), func(t *testing.T) {
				a := startAPIServer(t, program, tls, startMembers(t, server, tls, members))
				t.Run("Leases", a.leases)
				t.Run("Pages", a.pages)
				t.Run("PagesThroughCompaction", a.pagesThroughCompaction)
				t.Run("EventsEnd", a.eventsEnd)
				t.Run("LeaderKilled", a.leaderKilled)
			})
		}
	}
}

// apiServer is a kube-apiserver with a client of it.
type apiServer struct {
	*kubernetes.Clientset
	process *process
	members []*member
	streams bool // its lists are streams (RangeStream), which came with 1.37
}

// compactEvery is how often kube-apiserver compacts. What was compacted is what was there one such time before.
const compactEvery = 2 * time.Second

func startAPIServer(t *testing.T, program, tls string, members []*member) *apiServer {
	t.Helper()
	var endpoints []string
	for _, m := range members {
		endpoints = append(endpoints, m.client)
	}
	dir := t.TempDir()
	address := processtest.Addresses(t, 1)[0]
	_, port, _ := strings.Cut(address, ":")
	tokens := filepath.Join(dir, "tokens.csv")
	if err := os.WriteFile(tokens, []byte("a-token,admin,1,system:masters\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	p := start(t, filepath.Base(program), program,
		"--etcd-servers="+strings.Join(endpoints, ","), "--etcd-cafile="+tls+"/clients/client/ca.pem", "--etcd-certfile="+tls+"/clients/client/client.pem", "--etcd-keyfile="+tls+"/clients/client/client.key",
		"--etcd-compaction-interval="+compactEvery.String(), "--event-ttl=3s",
		"--watch-cache-sizes=configmaps#0", // so that lists and watches of ConfigMaps are asked of the store, and those of all else come from the cache
		"--bind-address=127.0.0.1", "--secure-port="+port, "--advertise-address=192.0.2.1", "--endpoint-reconciler-type=none",
		"--tls-cert-file="+tls+"/members/m1/member.pem", "--tls-private-key-file="+tls+"/members/m1/member.key", "--cert-dir="+dir,
		"--authorization-mode=RBAC", "--token-auth-file="+tokens, "--service-cluster-ip-range=10.96.0.0/16",
		"--service-account-issuer=https://kubernetes.default.svc", "--service-account-key-file="+tls+"/members/m1/member.pem", "--service-account-signing-key-file="+tls+"/members/m1/member.key")
	client, err := kubernetes.NewForConfig(&rest.Config{
		Host: "https://" + address, BearerToken: "a-token", TLSClientConfig: rest.TLSClientConfig{CAFile: tls + "/members/m1/ca.pem"}, QPS: -1,
	})
	if err != nil {
		t.Fatal(err)
	}
	a := &apiServer{Clientset: client, process: p, members: members}
	a.awaitReady(t)
	version, err := client.ServerVersion()
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("kube-apiserver %s is ready", version.GitVersion)
	a.streams = !strings.HasPrefix(version.GitVersion, "v1.36.")
	return a
}

func (a *apiServer) awaitReady(t testing.TB) {
	t.Helper()
	eventually(t, "kube-apiserver is ready", func() error {
		if !a.process.IsRunning() {
			t.Fatal("kube-apiserver has ended")
		}
		text, err := a.RESTClient().Get().AbsPath("/readyz").Param("verbose", "").DoRaw(t.Context())
		if err != nil {
			return fmt.Errorf("%w: %s", err, text)
		}
		return nil
	})
}

// namespace makes one, and returns its name.
func (a *apiServer) namespace(t *testing.T, name string) string {
	t.Helper()
	if _, err := a.CoreV1().Namespaces().Create(t.Context(), &core.Namespace{ObjectMeta: meta.ObjectMeta{Name: name}}, meta.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	return name
}

func configMap(name string) *core.ConfigMap {
	return &core.ConfigMap{ObjectMeta: meta.ObjectMeta{Name: name}, Data: map[string]string{"text": strings.Repeat(name+" ", 100)}}
}

// fill makes ConfigMaps, and returns their names in order.
func (a *apiServer) fill(t *testing.T, namespace string, count int) (names []string) {
	t.Helper()
	for i := range count {
		name := fmt.Sprintf("map-%04d", i)
		if _, err := a.CoreV1().ConfigMaps(namespace).Create(t.Context(), configMap(name), meta.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
		names = append(names, name)
	}
	return names
}

// A Lease is what components elect their leaders with: whoever changes an old state of it is refused, and all who watch it see each change once.
func (a *apiServer) leases(t *testing.T) {
	leases := a.CoordinationV1().Leases(a.namespace(t, "leases"))
	list, err := leases.List(t.Context(), meta.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	seen, err := leases.Watch(t.Context(), meta.ListOptions{ResourceVersion: list.ResourceVersion})
	if err != nil {
		t.Fatal(err)
	}
	defer seen.Stop()
	holder := func(name string) coordination.LeaseSpec { return coordination.LeaseSpec{HolderIdentity: &name} }
	first, err := leases.Create(t.Context(), &coordination.Lease{ObjectMeta: meta.ObjectMeta{Name: "job"}, Spec: holder("a")}, meta.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	second := first.DeepCopy()
	second.Spec = holder("b")
	if _, err := leases.Update(t.Context(), second, meta.UpdateOptions{}); err != nil {
		t.Fatal(err)
	}
	first.Spec = holder("c")
	if _, err := leases.Update(t.Context(), first, meta.UpdateOptions{}); !apierrors.IsConflict(err) {
		t.Errorf("who had not seen the change was answered %v", err)
	}
	if err := leases.Delete(t.Context(), "job", meta.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	var told []string
	for len(told) < 3 {
		event, ok := <-seen.ResultChan()
		if !ok {
			t.Fatalf("the watch has ended after %q", told)
		}
		lease, ok := event.Object.(*coordination.Lease)
		if !ok {
			t.Fatalf("the watch tells %v", event)
		}
		told = append(told, fmt.Sprint(event.Type, " ", *lease.Spec.HolderIdentity))
	}
	if want := []string{"ADDED a", "MODIFIED b", "DELETED b"}; !slices.Equal(told, want) {
		t.Errorf("the watch has told %q, not %q", told, want)
	}
}

// A list in pages is the state of one moment, whatever happens between the pages.
func (a *apiServer) pages(t *testing.T) {
	namespace := a.namespace(t, "pages")
	configs := a.CoreV1().ConfigMaps(namespace)
	want := a.fill(t, namespace, 250)
	var got []string
	options, moment := meta.ListOptions{Limit: 60}, ""
	for pages := 1; ; pages++ {
		page, err := configs.List(t.Context(), options)
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, names(page)...)
		if moment == "" {
			moment = page.ResourceVersion
		}
		if page.ResourceVersion != moment {
			t.Errorf("page %d is as of %s, and the first of %s", pages, page.ResourceVersion, moment)
		}
		if page.Continue == "" {
			if pages != 5 {
				t.Errorf("%d pages", pages)
			}
			break
		}
		if left := page.RemainingItemCount; left == nil || int(*left) != len(want)-len(got) {
			t.Errorf("after %d of %d there are said to be %v more", len(got), len(want), left)
		}
		options.Continue = page.Continue
		if err := configs.Delete(t.Context(), want[len(want)-pages], meta.DeleteOptions{}); err != nil { // the list still has it
			t.Fatal(err)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("the pages have %d names, not %d: %q", len(got), len(want), got)
	}
	all, err := configs.List(t.Context(), meta.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := names(all), want[:len(want)-4]; !slices.Equal(got, want) {
		t.Errorf("the whole list has %d names, not %d: %q", len(got), len(want), got)
	}
	if streamed := a.requests(t, "listStream"); (streamed > 0) != a.streams {
		t.Errorf("%d lists were streams", streamed)
	}
}

func names(list *core.ConfigMapList) (names []string) {
	for _, m := range list.Items {
		names = append(names, m.Name)
	}
	return names
}

// requests is how many requests of a kind kube-apiserver has made for ConfigMaps, of the store.
func (a *apiServer) requests(t *testing.T, operation string) (count int) {
	t.Helper()
	text, err := a.RESTClient().Get().AbsPath("/metrics").DoRaw(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile(`(?m)^etcd_requests_total\{.*operation="` + operation + `",resource="configmaps"\} (\d+)$`).FindSubmatch(text)
	if found != nil {
		_, _ = fmt.Sscan(string(found[1]), &count)
	}
	return count
}

// Who goes on with a list whose moment was compacted meanwhile is told so, and given a token for the rest as it is now.
func (a *apiServer) pagesThroughCompaction(t *testing.T) {
	namespace := a.namespace(t, "compaction")
	configs := a.CoreV1().ConfigMaps(namespace)
	want := a.fill(t, namespace, 20)
	first, err := configs.List(t.Context(), meta.ListOptions{Limit: 10})
	if err != nil {
		t.Fatal(err)
	}
	if err := configs.Delete(t.Context(), want[15], meta.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	var expired *apierrors.StatusError
	eventually(t, "the list's moment is compacted", func() error {
		page, err := configs.List(t.Context(), meta.ListOptions{Limit: 100, Continue: first.Continue})
		if err == nil {
			if got := append(names(first), names(page)...); !slices.Equal(got, want) {
				t.Errorf("before the compaction the pages have %q", got)
			}
			return errors.New("it is still there")
		}
		if !apierrors.IsResourceExpired(err) || !errors.As(err, &expired) {
			t.Fatalf("the answer is %v", err)
		}
		return nil
	})
	rest, err := configs.List(t.Context(), meta.ListOptions{Limit: 100, Continue: expired.ErrStatus.Continue})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := append(names(first), names(rest)...), slices.Delete(slices.Clone(want), 15, 16); !slices.Equal(got, want) {
		t.Errorf("the pages have %q, not %q", got, want)
	}
	w, err := configs.Watch(t.Context(), meta.ListOptions{ResourceVersion: first.ResourceVersion})
	if err == nil { // then the first event says it
		defer w.Stop()
		err = apierrors.FromObject((<-w.ResultChan()).Object)
	}
	if !apierrors.IsResourceExpired(err) && !apierrors.IsGone(err) {
		t.Errorf("a watch from the first page on is answered %v", err)
	}
}

// kube-apiserver gives Events a lease, and lets the store end them.
func (a *apiServer) eventsEnd(t *testing.T) {
	namespace := a.namespace(t, "events")
	events := a.CoreV1().Events(namespace)
	event := &core.Event{ObjectMeta: meta.ObjectMeta{Name: "happened"}, InvolvedObject: core.ObjectReference{Namespace: namespace}, Message: "it rained"}
	if _, err := events.Create(t.Context(), event, meta.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	if _, err := events.Get(t.Context(), "happened", meta.GetOptions{}); err != nil {
		t.Errorf("at once: %v", err)
	}
	eventually(t, "the event ends", func() error {
		if _, err := events.Get(t.Context(), "happened", meta.GetOptions{}); !apierrors.IsNotFound(err) {
			return fmt.Errorf("the answer is %v", err)
		}
		return nil
	})
}

// The leader is killed while clients write and watch. What was acknowledged stays, and a watch tells each object once. A sole member is started again.
func (a *apiServer) leaderKilled(t *testing.T) {
	namespace := a.namespace(t, "killed")
	configs := a.CoreV1().ConfigMaps(namespace)
	list, err := configs.List(t.Context(), meta.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	watcher, err := watchtools.NewRetryWatcherWithContext(t.Context(), list.ResourceVersion, &cache.ListWatch{WatchFuncWithContext: configs.Watch})
	if err != nil {
		t.Fatal(err)
	}
	defer watcher.Stop()

	w := startWriters(t, func(ctx context.Context, name string) error {
		_, err := configs.Create(ctx, configMap(name), meta.CreateOptions{})
		return err
	})
	w.await(t, 100)
	killed := leader(t, a.members)
	processtest.Kill(killed.Member)
	if len(a.members) == 1 {
		killed.run()
	}
	w.await(t, w.count()+100)
	if len(a.members) > 1 {
		killed.run()
	}
	killed.awaitReady()
	w.await(t, w.count()+100)
	made := w.end()

	if list, err = configs.List(t.Context(), meta.ListOptions{}); err != nil {
		t.Fatal(err)
	}
	stored := names(list)
	for _, name := range made {
		if !slices.Contains(stored, name) {
			t.Errorf("%s was acknowledged and is not there", name)
		}
	}
	told := map[string]bool{}
	for len(told) < len(stored) {
		select {
		case event := <-watcher.ResultChan():
			m, ok := event.Object.(*core.ConfigMap)
			if !ok || event.Type != watch.Added || told[m.Name] {
				t.Fatalf("after %d of %d the watch tells %s %v", len(told), len(stored), event.Type, event.Object)
			}
			told[m.Name] = true
		case <-time.After(waitLimit):
			t.Fatalf("the watch has told %d of %d", len(told), len(stored))
		}
	}
	if got := slices.Sorted(maps.Keys(told)); !slices.Equal(got, stored) {
		t.Errorf("the watch has told %q, and there are %q", got, stored)
	}
	a.awaitReady(t)
	t.Logf("%d ConfigMaps were made", len(made))
}

// writers make objects, one after the other each, until they are stopped.
type writers struct {
	lock  sync.Mutex
	made  []string // acknowledged
	stop  func()
	ended sync.WaitGroup
}

func startWriters(t *testing.T, create func(context.Context, string) error) *writers {
	ctx, cancel := context.WithCancel(t.Context())
	w := &writers{stop: cancel}
	for i := range 4 {
		w.ended.Go(func() {
			for n := 0; ctx.Err() == nil; {
				name := fmt.Sprintf("writer-%d-%04d", i, n)
				// After an error nobody knows whether it was made. So the same is made again, until the answer is clear.
				if err := create(ctx, name); err != nil && !apierrors.IsAlreadyExists(err) {
					time.Sleep(10 * time.Millisecond)
					continue
				}
				w.lock.Lock()
				w.made = append(w.made, name)
				w.lock.Unlock()
				n++
			}
		})
	}
	return w
}

func (w *writers) count() int {
	w.lock.Lock()
	defer w.lock.Unlock()
	return len(w.made)
}

// await waits until they have made that many objects in all.
func (w *writers) await(t *testing.T, count int) {
	t.Helper()
	eventually(t, "writers go on", func() error {
		if n := w.count(); n < count {
			return fmt.Errorf("%d of %d objects are made", n, count)
		}
		return nil
	})
}

// end stops them, and returns what they have made.
func (w *writers) end() []string {
	w.stop()
	w.ended.Wait()
	return w.made
}
