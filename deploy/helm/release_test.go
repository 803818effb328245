package helm

import (
	"context"
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/e2e/processtest"
)

// stepTimeout guards against hangs. No test measures time.
const stepTimeout = 5 * time.Minute

// small lets several releases fit on a node with two cores.
const small = "resources.requests.cpu=20m,resources.requests.memory=64Mi"

// release is an installation named detcd, in a namespace of its own.
type release struct {
	t         *testing.T
	namespace string
}

// nodeAddress is set only by node.sh, so these tests never use a developer's own cluster.
func nodeAddress() string { return os.Getenv("DETCD_NODE") }

// newRelease creates the namespace, with the strictest Pod Security level.
func newRelease(t *testing.T, namespace string) *release {
	if nodeAddress() == "" {
		t.Skip("needs a kubelet: run it with `make chart-test`")
	}
	t.Parallel()
	r := &release{t, namespace}
	r.kubectl("create namespace " + namespace)
	r.kubectl("label namespace " + namespace + " pod-security.kubernetes.io/enforce=restricted")
	t.Cleanup(func() {
		if t.Failed() {
			for _, command := range []string{"get pods,pvc,jobs", "get events",
				"logs --prefix --tail=60 --selector=app.kubernetes.io/name"} {
				out, _ := r.try("kubectl", command)
				t.Logf("kubectl %s\n%s", command, out)
			}
		}
		r.kubectl("delete namespace --wait=false " + namespace)
	})
	return r
}

// step logs the progress of a long test.
func (r *release) step(name string) {
	r.t.Helper()
	r.t.Log(time.Now().Format(time.TimeOnly), name)
}

// try runs kubectl or helm in the namespace, and returns both outputs.
func (r *release) try(program, args string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*stepTimeout)
	defer cancel()
	words := append([]string{"--namespace=" + r.namespace}, strings.Fields(args)...)
	out, err := exec.CommandContext(ctx, program, words...).CombinedOutput()
	return string(out), err
}

func (r *release) run(program, args string) string {
	r.t.Helper()
	out, err := r.try(program, args)
	if err != nil {
		r.t.Fatalf("%s %s: %v\n%s", program, args, err, out)
	}
	return out
}

func (r *release) kubectl(args string) string {
	r.t.Helper()
	return r.run("kubectl", args)
}

const upgradeCommand = "upgrade detcd ./detcd --reset-then-reuse-values --set "

func (r *release) upgrade(values string) {
	r.t.Helper()
	r.run("helm", upgradeCommand+values)
}

// refuses checks that an upgrade fails, and that Helm shows the reason.
func (r *release) refuses(values, reason string) {
	r.t.Helper()
	out, err := r.try("helm", upgradeCommand+values)
	if err == nil || !strings.Contains(out, reason) {
		r.t.Fatalf("upgrade with %s: error %v, want %q:\n%s", values, err, reason, out)
	}
}

func (r *release) until(what string, try func() error) {
	r.t.Helper()
	var err error
	if !processtest.Poll(stepTimeout, time.Second, func() bool { err = try(); return err == nil }) {
		r.t.Fatalf("waiting until %s: %v", what, err)
	}
}

// field returns a JSONPath of an object.
func (r *release) field(object, path string) string {
	r.t.Helper()
	return r.kubectl(fmt.Sprintf("get %s --output=jsonpath={%s}", object, path))
}

func (r *release) secret(name, key string) []byte {
	r.t.Helper()
	encoded := r.field("secret/"+name, ".data."+strings.ReplaceAll(key, ".", `\.`))
	content, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil || len(content) == 0 {
		r.t.Fatalf("the Secret %s lacks %s: error %v", name, key, err)
	}
	return content
}

// awaitRollout waits until exactly n pods exist, and all are current and ready.
func (r *release) awaitRollout(n int) {
	r.t.Helper()
	r.until(fmt.Sprint(n, " pods are ready"), func() error {
		set := strings.Split(r.field("statefulset/detcd",
			".metadata.generation},{.status.observedGeneration},{.status.updateRevision"), ",")
		// A pod that is terminating has a time between the commas.
		got := r.kubectl("get pods --selector=app.kubernetes.io/name=detcd --output=jsonpath=" +
			"{.items[*].metadata.labels.controller-revision-hash}," +
			"{.items[*].metadata.deletionTimestamp},{.items[*].status.containerStatuses[0].ready}")
		each := func(word string) string { return strings.TrimSpace(strings.Repeat(word+" ", n)) }
		if want := each(set[2]) + ",," + each("true"); got != want || set[0] != set[1] {
			return fmt.Errorf("the pods are %q, want %q", got, want)
		}
		return nil
	})
}

// wipe gives pods new volumes, all at once.
func (r *release) wipe(pods ...string) {
	r.t.Helper()
	r.kubectl("delete pvc --wait=false data-" + strings.Join(pods, " data-"))
	r.kubectl("delete pod " + strings.Join(pods, " "))
}

// runCronJob runs a CronJob once, and returns its log.
func (r *release) runCronJob(name string) string {
	r.t.Helper()
	r.kubectl("create job once --from=cronjob/" + name)
	r.kubectl(fmt.Sprint("wait job/once --for=condition=Complete --timeout=", stepTimeout))
	defer r.kubectl("delete job once")
	return r.kubectl("logs job/once")
}
