package kubetest

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"testing"

	"github.com/detcd/detcd/internal/e2e/processtest"
)

// The API server's watch cache has objects that the restore loses. It must reload by itself.
func TestKubernetes_APIServerRunsThroughARestore(t *testing.T) {
	c := New(t)
	at := processtest.Addresses(t, 2)
	clientURL, peerURL, dir := "http://"+at[0], "http://"+at[1], c.path("m0")
	member := processtest.NewMember(t, "m0", c.path("m0.log"))
	start := func() {
		flags := processtest.Flags("m0", dir, clientURL, peerURL, "--initial-cluster=m0="+peerURL)
		c.must(member.Start(exec.Command(processtest.ThisBuild.Binary(t, "detcd"), flags...)))
	}
	run := func(tool string, args ...string) {
		out, err := exec.Command(processtest.ThisBuild.Binary(t, tool), args...).CombinedOutput()
		if err != nil {
			t.Fatalf("%s %v: %v\n%s", tool, args, err, out)
		}
	}
	const configMaps = "/api/v1/namespaces/shop/configmaps"
	create := func(prefix string, n int) (names []string) {
		for i := range n {
			names = append(names, fmt.Sprintf("%s-%02d", prefix, i))
			c.Do("POST", configMaps, fmt.Sprintf(`{"metadata": {"name": %q}}`, names[i]))
		}
		return names
	}
	awaitCache := func(want []string) {
		c.Eventually("the watch cache has the store's objects", func() error {
			var cached List
			err := c.Try("GET", configMaps+"?resourceVersion=0", "", &cached)
			var got []string
			for _, o := range cached.Items {
				got = append(got, o.Metadata.Name)
			}
			if slices.Sort(got); err == nil && !slices.Equal(got, want) {
				err = fmt.Errorf("it has %v, want %v", got, want)
			}
			return err
		})
	}

	start()
	c.StartAPIServer(clientURL)
	c.Do("POST", "/api/v1/namespaces", `{"metadata": {"name": "shop"}}`)
	kept := create("kept", 3)
	run("detcdctl", "--endpoints="+clientURL, "snapshot", "save", c.path("backup.db"))
	awaitCache(slices.Concat(kept, create("lost", 20)))
	processtest.Kill(member)
	c.must(os.RemoveAll(dir))
	run("detcdutl", "snapshot", "restore", c.path("backup.db"), "--data-dir="+dir, "--name=m0",
		"--initial-cluster=m0="+peerURL, "--initial-advertise-peer-urls="+peerURL)
	start()
	awaitCache(kept)
	awaitCache(slices.Concat(kept, create("new", 30)))
}
