package main

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/e2e/kubetest"
)

// These tests need a real Kubernetes: `make kube-test` runs them.

// Where the objects of the namespace shop are.
const (
	shop        = "/api/v1/namespaces/shop"
	deployments = "/apis/apps/v1/namespaces/shop/deployments"
	replicaSets = "/apis/apps/v1/namespaces/shop/replicasets"
)

// The namespace has so many Deployments, with so many pods each.
const shopDeployments, shopReplicas = 10, 4

func startKubernetes(t *testing.T, flags ...string) (*kubetest.Cluster, undoing) {
	kube := kubetest.New(t)
	address := startServer(t, serverBinary(t), "")
	kube.StartAPIServer("http://"+address, flags...)
	kube.Do("POST", "/api/v1/namespaces", `{"metadata": {"name": "shop"}}`)
	return kube, undoing{t, address, connectAs(t, address, "")}
}

// A namespace is deleted, and comes back by the commands of docs/undo.md. Then the controllers work
// with the very objects that there were.
func TestKubernetes_DeletedNamespaceComesBack(t *testing.T) {
	kube, u := startKubernetes(t)
	testDeletedNamespace(kube, u)
}

// The same commands work with --from after the API server's compaction, and newer objects stay.
func TestKubernetes_DeletedNamespaceComesBackFromABucket(t *testing.T) {
	kube, bucket := kubetest.New(t), "file://"+t.TempDir()
	u, _ := startUndoing(t, serverBinary(t), "--backup-to="+bucket)
	kube.StartAPIServer("http://"+u.address, "--etcd-compaction-interval=5s")
	kube.Do("POST", "/api/v1/namespaces", `{"metadata": {"name": "shop"}}`)
	u.awaitUpload("--from=" + bucket)
	testDeletedNamespace(kube, u, "--from="+bucket)
}

// testDeletedNamespace adds the flags in from to the manual's commands.
func testDeletedNamespace(kube *kubetest.Cluster, u undoing, from ...string) {
	t := u.T
	kube.StartControllers()
	for i := range shopDeployments {
		kube.Do("POST", deployments, fmt.Sprintf(`{"metadata": {"name": "app-%d"}, "spec": {"replicas": %d,
			"selector": {"matchLabels": {"app": "%[1]d"}}, "template": {"metadata": {"labels": {"app": "%[1]d"}},
			"spec": {"containers": [{"name": "main", "image": "none"}]}}}}`, i, shopReplicas))
	}
	service := kube.Do("POST", shop+"/services",
		`{"metadata": {"name": "web"}, "spec": {"selector": {"app": "0"}, "ports": [{"port": 80}]}}`)
	const pods = shopDeployments * shopReplicas
	kube.Eventually("the pods are there", func() error { return counted(kube, pods) })
	before := shopObjects(kube)
	if from != nil {
		kube.Do("POST", shop+"/configmaps", `{"metadata": {"name": "recreated"}}`)
	}

	begun := kube.Do("DELETE", shop, "").Metadata.ResourceVersion
	kube.Eventually("the namespace is gone", func() error {
		if err := kube.Try("GET", shop, "", nil); !errors.Is(err, kubetest.ErrNotFound) {
			return fmt.Errorf("the answer is %v", err)
		}
		return nil
	})
	if left := shopObjects(kube); len(left) > 0 {
		t.Fatalf("the deletion has left %v", left)
	}

	if from != nil {
		u.awaitUpload(from...)
		last := fmt.Sprint("--to-revision=", u.do())
		kube.Eventually("the deletion is compacted", func() error {
			kube.Do("POST", "/api/v1/namespaces/default/configmaps", `{"metadata": {"generateName": "a"}}`)
			if _, _, said := u.try("restore", "none", last); !strings.Contains(said, "--from") {
				return fmt.Errorf("restore says %q", said)
			}
			return nil
		})
	}

	// The page's first command shows the write that began the deletion; N is the revision before
	// it.
	blame := append(recipe(t, 0, from)[0], "--decode") // as on a terminal
	shown := regexp.MustCompile(`(?m)^` + begun + ` PUT .*\n( .*\n)* .*deletionTimestamp`)
	if out := u.ctl(blame...); !shown.MatchString(out) {
		t.Fatalf("%q does not show revision %s:\n%s", blame, begun, out)
	}
	n, err := strconv.Atoi(begun)
	if err != nil {
		t.Fatal(err)
	}
	tooLate, commands := recipe(t, n+1, from), recipe(t, n-1, from)
	for want, command := range map[string][]string{
		fmt.Sprint("The last revision before that is ", n-1): tooLate[1],
		"Restore its key": commands[2],
		"kube-controller-manager is running": append([]string{"restore", "--match=/registry/*/shop*",
			fmt.Sprint("--to-revision=", n-1)}, from...),
	} {
		if code, _, said := u.try(command...); code != exitError || !strings.Contains(said, want) {
			t.Fatalf("%q: exit %d, %s; want %q", command, code, said, want)
		}
	}
	kube.StopControllers()
	for i, command := range commands[1:] {
		if i == 1 && from != nil { // the namespace is back, and gets newer objects
			for _, name := range []string{"recreated", "new"} {
				created := kube.Do("POST", shop+"/configmaps", `{"metadata": {"name": "`+name+`"}}`)
				before[created.Metadata.UID] = shop + "/configmaps/" + name
			}
		}
		out := u.ctl(command...)
		if t.Logf("%q: %s", command, out[strings.LastIndex(out, "From revision"):]); !strings.Contains(out, "Done at") {
			t.Fatal("it is not done")
		}
	}
	kube.StartControllers()

	// The restored objects have their old status, which proves nothing. So each Deployment is asked
	// for one more pod: its controllers must count the old ones to make just one.
	for _, d := range kube.List(deployments).Items {
		kube.Do("PATCH", deployments+"/"+d.Metadata.Name, fmt.Sprintf(`{"spec": {"replicas": %d}}`, shopReplicas+1))
	}
	kube.Eventually("each has one more pod", func() error { return counted(kube, pods+shopDeployments) })
	after := shopObjects(kube)
	for uid, name := range before {
		if after[uid] != name {
			t.Errorf("%s has not come back, or was replaced", name)
		}
	}
	if len(after) != len(before)+shopDeployments {
		t.Errorf("there are %d objects, want %d and the %d new pods", len(after), len(before), shopDeployments)
	}
	if phase := kube.Do("GET", shop, "").Status.Phase; phase != "Active" {
		t.Errorf("the namespace is %s", phase)
	}
	kube.Eventually("the Service's address is taken again", func() error {
		return kube.Try("GET", "/apis/networking.k8s.io/v1/ipaddresses/"+service.Spec.ClusterIP, "", nil)
	})
	// The garbage collector knows who owns the restored objects.
	if err := kube.Try("DELETE", deployments+"/app-0", "", nil); err != nil {
		t.Fatal(err)
	}
	kube.Eventually("the pods of a deleted Deployment go", func() error {
		return counted(kube, (shopDeployments-1)*(shopReplicas+1))
	})
}

// recipe returns the arguments of the commands that docs/undo.md has for a namespace, with n for N.
func recipe(t *testing.T, n int, flags []string) (commands [][]string) {
	page, err := os.ReadFile("../../docs/undo.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n### A deleted namespace\n")
	section, _, _ = strings.Cut(section, "\n#")
	for line := range strings.Lines(section) {
		if args, ok := strings.CutPrefix(line, "    detcdctl "); ok {
			args = strings.NewReplacer("'", "", " N", fmt.Sprint(" ", n)).Replace(args)
			commands = append(commands, append(strings.Fields(args), flags...))
		}
	}
	if len(commands) != 3 {
		t.Fatalf("the page has these commands, not blame and two of restore: %q", commands)
	}
	return commands
}

// shopObjects returns the paths of the namespace's objects, by their UIDs.
func shopObjects(kube *kubetest.Cluster) map[string]string {
	objects := map[string]string{}
	for _, path := range []string{
		deployments, replicaSets, shop + "/pods", shop + "/services", shop + "/serviceaccounts", shop + "/configmaps",
	} {
		for _, o := range kube.List(path).Items {
			objects[o.Metadata.UID] = path + "/" + o.Metadata.Name
		}
	}
	return objects
}

// counted returns nil if there are so many pods, each has an owner that is there, and each
// Deployment and ReplicaSet wants and reports just the pods that it has.
func counted(kube *kubetest.Cluster, want int) error {
	pods := kube.List(shop + "/pods").Items
	if len(pods) != want {
		return fmt.Errorf("there are %d pods, want %d", len(pods), want)
	}
	owned := map[string]int{} // pods, by the UID of their owner
	for _, pod := range pods {
		owned[ownerOf(pod)]++
	}
	for _, path := range []string{replicaSets, deployments} {
		next := map[string]int{}
		for _, o := range kube.List(path).Items {
			has := owned[o.Metadata.UID]
			if has != o.Spec.Replicas || has != o.Status.Replicas || o.Status.ObservedGeneration != o.Metadata.Generation {
				return fmt.Errorf("%s has %d pods: %+v", o.Metadata.Name, has, o)
			}
			delete(owned, o.Metadata.UID)
			next[ownerOf(o)] += has
		}
		if len(owned) > 0 {
			return fmt.Errorf("pods belong to owners that are not in %s: %v", path, owned)
		}
		owned = next
	}
	return nil
}

func ownerOf(o kubetest.Object) (uid string) {
	if len(o.Metadata.OwnerReferences) > 0 {
		return o.Metadata.OwnerReferences[0].UID
	}
	return ""
}

// A watch that breaks off within a restore, and resumes at the last version that it saw, sees all.
// The API server has a prefix of its own, so only the values show that they are its objects.
func TestKubernetes_BrokenWatchSeesAllOfARestore(t *testing.T) {
	const path, count, breaksAfter = shop + "/configmaps", 20, 5
	kube, u := startKubernetes(t, "--etcd-prefix=/tenants/one")
	missing := map[string]bool{}
	var before string
	for i := range count {
		made := kube.Do("POST", path, fmt.Sprintf(`{"metadata": {"name": "map-%d"}}`, i))
		missing[made.Metadata.UID], before = true, made.Metadata.ResourceVersion
	}
	if err := kube.Try("DELETE", path, "", nil); err != nil {
		t.Fatal(err)
	}
	deleted := kube.List(path).Metadata.ResourceVersion
	// No controller manager has ever run, so there is no Lease to ask.
	u.ctl("restore", "/tenants/one/configmaps/shop/", "--prefix", "--to-revision", before, "--force")

	seen := kube.Watch(path, deleted, breaksAfter)
	if len(seen) != breaksAfter {
		t.Fatalf("the first watch sees %d events", len(seen))
	}
	seen = append(seen, kube.Watch(path, seen[breaksAfter-1].Metadata.ResourceVersion, count-breaksAfter)...)
	for _, o := range seen {
		delete(missing, o.Metadata.UID)
	}
	if len(missing) > 0 {
		t.Errorf("the watch has missed %d of %d ConfigMaps", len(missing), count)
	}
}
