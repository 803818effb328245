package helm

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

const putPath, putBody = "/v3/kv/put", `{"key": "eA=="}`

func TestKubelet_Operations(t *testing.T) {
	r := newRelease(t, "operations")
	r.step("install without values")
	r.run("helm", "install detcd ./detcd")
	w := r.startWriter(r.tlsConfig("detcd-user-root"))
	w.check(3)
	r.kubectl("exec detcd-0 -- detcdctl endpoint health --cluster")
	certificate := r.secret("detcd-client", "tls.crt")
	client := r.tlsConfig("detcd-client")
	service := "https://detcd-client." + r.namespace + ".svc:2379"
	if _, err := post(t.Context(), client, service+putPath, putBody); err != nil {
		t.Fatal(err)
	}
	if _, err := post(t.Context(), &tls.Config{RootCAs: client.RootCAs}, service+putPath,
		putBody); err == nil {
		t.Fatal("a client without a certificate can write")
	}

	r.step("delete a pod")
	r.kubectl("delete pod detcd-1")
	w.check(3)

	r.step("wipe a volume")
	r.wipe("detcd-0")
	w.check(3)

	r.step("rolling upgrade, with new connections to the Service")
	puts, failed := 0, 0
	stop := r.repeat(func(ctx context.Context, _ int) {
		puts++
		if _, err := post(ctx, client, service+putPath, putBody); errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("the Service chose a member that had stopped: %v", err)
		} else if err != nil {
			failed++
			t.Log(err)
		}
	})
	r.upgrade(small)
	w.check(3)
	stop()
	t.Logf("%d of %d puts on new connections failed", failed, puts)

	r.step("refuse changes that would lose quorum")
	r.kubectl("set image pod/detcd-0 detcd=local/pause:1") // it lacks the program
	r.kubectl("wait pod/detcd-0 --for=condition=Ready=false --timeout=2m")
	r.refuses("replicas=1", "would lose quorum, as detcd-0 is not ready")
	r.refuses("tls.enabled=false", "TLS cannot change")
	r.kubectl("delete pod detcd-0")
	w.check(3)

	for _, command := range []string{"user add root --no-password", "user grant-role root root",
		"auth enable"} {
		r.kubectl("exec detcd-0 -- detcdctl " + command)
	}
	for _, n := range []int{5, 1, 3} {
		r.step(fmt.Sprint("scale to ", n, ", with authentication"))
		r.upgrade(fmt.Sprint("replicas=", n))
		w.check(n)
	}
	if !bytes.Equal(certificate, r.secret("detcd-client", "tls.crt")) {
		t.Error("an upgrade has replaced the client's certificate")
	}
}

// startBucket serves the bucket "backups" to the pods, and returns its URL.
func (r *release) startBucket() string {
	backend := s3mem.New()
	listener, err := net.Listen("tcp", nodeAddress()+":0")
	if err := errors.Join(err, backend.CreateBucket("backups")); err != nil {
		r.t.Fatal(err)
	}
	server := &http.Server{Handler: gofakes3.New(backend).Server()}
	go server.Serve(listener)
	r.t.Cleanup(func() { server.Close() })
	r.kubectl("create secret generic detcd-backup --from-literal=AWS_REGION=us-east-1 " +
		"--from-literal=AWS_ACCESS_KEY_ID=test --from-literal=AWS_SECRET_ACCESS_KEY=test " +
		"--from-literal=AWS_ENDPOINT_URL=http://" + listener.Addr().String())
	return "s3://backups/prod"
}

// staysDown checks that pods are running, and that no member accepts a write.
func (w *writer) staysDown(pods ...string) {
	w.t.Helper()
	for _, pod := range pods {
		w.kubectl("wait pod/" + pod + " --for=create --timeout=2m")
		w.kubectl("wait pod/" + pod + " --for=jsonpath={.status.phase}=Running --timeout=2m")
	}
	for range 3 {
		for _, endpoint := range w.endpoints() {
			ctx, cancel := context.WithTimeout(w.t.Context(), 2*time.Second)
			_, err := post(ctx, w.tlsConfig("detcd-client"), endpoint+putPath, putBody)
			cancel()
			if err == nil {
				w.t.Fatalf("%s accepts writes without the cluster's data", endpoint)
			}
		}
		time.Sleep(2 * time.Second)
	}
}

func TestKubelet_Recovery(t *testing.T) {
	r := newRelease(t, "recovery")
	bucket := r.startBucket()
	r.step("install with a bucket")
	r.run("helm", "install detcd ./detcd --set "+small+",backup.to="+bucket)
	w := r.startWriter(r.tlsConfig("detcd-user-root"))
	w.check(3)

	r.step("lose two volumes")
	safe := time.Now()
	w.check(3) // the survivor has all earlier writes
	r.wipe("detcd-0", "detcd-2")
	w.staysDown("detcd-0", "detcd-2")
	w.mayLoseSince(safe)
	r.refuses("replicas=1", "needs a quorum")
	r.step("recover from the survivor")
	r.upgrade("recovery.name=first,recovery.from=survivors")
	w.check(3)

	r.step("wipe a volume, with the recovery still set")
	r.wipe("detcd-1")
	w.check(3)

	r.step("run the drill")
	r.upgrade("recovery.name=,recovery.from=") // or this alone would prevent the empty start
	safe = time.Now()
	_, series, found := strings.Cut(r.runCronJob("detcd-drill"), "--series ")
	if !found {
		t.Fatal("the drill names no series")
	}

	r.step("lose all volumes")
	r.wipe("detcd-0", "detcd-1", "detcd-2")
	w.staysDown("detcd-0", "detcd-1", "detcd-2")
	w.mayLoseSince(safe)
	r.step("restore from the bucket")
	r.upgrade("recovery.name=second,recovery.from=" + bucket +
		" --set-string recovery.series=" + strings.Fields(series)[0])
	w.check(3)

	r.step("restart all pods, with the recovery still set")
	r.kubectl("delete pod detcd-0 detcd-1 detcd-2")
	w.check(3)
}

func TestKubelet_Certificates(t *testing.T) {
	r := newRelease(t, "certificates")
	r.step("apply two renders, as a GitOps tool does")
	var cas [][]byte
	for range 2 {
		path := filepath.Join(t.TempDir(), "render.yaml")
		render := r.run("helm", "template detcd ./detcd --set "+small)
		if err := os.WriteFile(path, []byte(render), 0o600); err != nil {
			t.Fatal(err)
		}
		r.kubectl("apply --filename=" + path)
		r.kubectl("wait job --all --for=condition=Complete --timeout=5m")
		r.kubectl("delete job --all")
		cas = append(cas, r.secret("detcd-client", "ca.crt"))
	}
	if !bytes.Equal(cas[0], cas[1]) {
		t.Fatal("the second render has replaced the CA")
	}
	r.run("helm", "install detcd ./detcd --take-ownership --server-side=false --set "+small)
	r.awaitRollout(3)

	// awaitReload waits until all members serve the Secret's certificate to the Secret's client.
	awaitReload := func() {
		t.Helper()
		want := r.tlsConfig("detcd-server").Certificates[0].Leaf
		for _, endpoint := range r.endpoints() {
			r.until(endpoint+" has reloaded", func() error {
				response, err := post(t.Context(), r.tlsConfig("detcd-client"), endpoint+putPath, putBody)
				if err == nil && !response.TLS.PeerCertificates[0].Equal(want) {
					return errors.New("it serves the old certificate")
				}
				return err
			})
		}
	}
	r.step("renew")
	old := r.tlsConfig("detcd-client")
	r.runCronJob("detcd-renew")
	if slices.EqualFunc(old.Certificates[0].Certificate,
		r.tlsConfig("detcd-client").Certificates[0].Certificate, bytes.Equal) {
		t.Fatal("the certificate was not renewed")
	}
	awaitReload()
	if _, err := post(t.Context(), old, r.endpoints()[0]+putPath, putBody); err != nil {
		t.Fatalf("a client with the previous certificate: %v", err)
	}

	for _, phase := range []string{"begin", "switch", "finish"} {
		r.step("rotate the CAs: " + phase)
		r.upgrade("tls.rotateCA=" + phase)
		awaitReload()
	}
	old.RootCAs = r.tlsConfig("detcd-client").RootCAs
	if _, err := post(t.Context(), old, r.endpoints()[0]+putPath, putBody); err == nil {
		t.Fatal("the old CA is still trusted")
	}

	r.step("uninstall, and install on the remaining volumes")
	w := r.startWriter(r.tlsConfig("detcd-client"))
	w.check(3)
	r.run("helm", "uninstall detcd --cascade=foreground --wait")
	r.run("helm", "install detcd ./detcd --set "+small)
	w.check(3)
}

func TestKubelet_PlainManifest(t *testing.T) {
	r := newRelease(t, "plain")
	manifest, err := os.ReadFile("../kubernetes/detcd.yaml")
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "detcd.yaml")
	manifest = bytes.ReplaceAll(manifest, []byte("cpu: 500m"), []byte("cpu: 20m"))
	if err := os.WriteFile(path, manifest, 0o600); err != nil {
		t.Fatal(err)
	}
	r.step("apply")
	r.kubectl("apply --filename=" + path)
	// The endpoints are relative to the namespace, and this client is outside.
	endpoints := strings.ReplaceAll(strings.Join(r.endpoints(), ","), ":2379", ".plain.svc:2379")
	r.kubectl(`patch configmap detcd --patch={"data":{"endpoints":"` + endpoints + `"}}`)
	w := r.startWriter(nil)
	w.check(3)

	r.step("wipe a volume")
	r.wipe("detcd-2")
	w.check(3)

	r.step("let Helm take over")
	r.run("helm", "install detcd ./detcd --take-ownership --server-side=false "+
		"--set tls.enabled=false,"+small)
	w.check(3)
	r.upgrade("replicas=1")
	w.check(1)
}
