package e2e

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/decode"
	"github.com/detcd/detcd/internal/e2e/kubetest"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

// The web UI shows objects as a real API server has stored them: as protobuf, CBOR, or encrypted.
func TestKubernetes_WebUI(t *testing.T) {
	kube := kubetest.New(t)
	browserBinary(t)
	m := startCluster(t, 1, "--ui").members[0]
	url := "http://" + m.client + "/ui/"
	const secrets, widgets = "/api/v1/namespaces/shop/secrets", "/apis/example.com/v1/widgets"
	const password = "hunter2-hunter2"
	encoded := base64.StdEncoding.EncodeToString([]byte(password))
	secret := func(name string) string {
		return fmt.Sprintf(`{"metadata": {"name": %q}, "data": {"password": %q}}`, name, encoded)
	}

	kube.StartAPIServer("http://" + m.client)
	kube.Do("POST", "/api/v1/namespaces", `{"metadata": {"name": "shop"}}`)
	kube.Do("POST", secrets, secret("plain"))
	const deployments = "/apis/apps/v1/namespaces/shop/deployments"
	kube.Do("POST", deployments+"?fieldManager=installer", webDeployment)
	kube.Do("PATCH", deployments+"/web?fieldManager=scaler", `{"spec": {"replicas": 7}}`)
	kube.Do("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", widgetDefinition)
	createWidget := func(name string) {
		kube.Eventually("widgets are served", func() error {
			return kube.Try("POST", widgets, fmt.Sprintf(`{"apiVersion": "example.com/v1",
				"kind": "Widget", "metadata": {"name": %q}, "color": "teal"}`, name), nil)
		})
	}
	createWidget("json")
	expectDecodedAsServed(t, kube, newClient(t, m), url+"decode")

	kube.StopAPIServer()
	encryption := filepath.Join(t.TempDir(), "encryption.json")
	noError(t, os.WriteFile(encryption, []byte(encryptSecrets), 0o600))
	kube.StartAPIServer("http://"+m.client, "--encryption-provider-config="+encryption,
		"--feature-gates=CBORServingAndStorage=true")
	kube.Do("POST", secrets, secret("encrypted"))
	createWidget("cbor")

	reveal, hidden := []string{"Reveal secret"}, []string{password, encoded}
	visitUI(t, url, tlstest.Pair{},
		uiStep{Key: "/registry/deployments/shop/web", Shows: []string{
			"kind: Deployment", "replicas: 7", "memory: 64Mi", "installer", "scaler"}},
		uiStep{Click: []string{"Allow writes"}, Shows: []string{"Edit it with kubectl"}},
		uiStep{Click: []string{"Restore…"}, Shows: []string{"detcdctl restore --to-revision"}},
		uiStep{Key: "/registry/secrets/shop/plain", Shows: reveal, Hides: hidden},
		uiStep{Click: reveal, Shows: []string{"kind: Secret", "password: " + encoded}},
		uiStep{Key: "/registry/secrets/shop/encrypted", Click: reveal,
			Shows: []string{"encrypted by Kubernetes with aesgcm"}, Hides: hidden},
		uiStep{Key: "/registry/example.com/widgets/json", Shows: []string{"color: teal"}},
		// It may hold a secret, as far as the page can tell.
		uiStep{Key: "/registry/example.com/widgets/cbor", Shows: reveal, Hides: []string{"teal"}},
		uiStep{Click: reveal, Shows: []string{"CBOR, which is not decoded", "d9 d9 f7"}},
		uiStep{Click: []string{"Changes"}, Shows: []string{"/registry/secrets/shop/encrypted"},
			Hides: hidden},
	)
}

// expectDecodedAsServed compares each protobuf object in the store, as the web UI decodes it, with
// the API server's JSON.
func expectDecodedAsServed(t *testing.T, kube *kubetest.Cluster, c *clientv3.Client, url string) {
	all, err := c.Get(t.Context(), "/registry/", clientv3.WithPrefix())
	noError(t, err)
	kinds := map[string]bool{}
	for _, kv := range all.Kvs {
		if !bytes.HasPrefix(kv.Value, []byte("k8s\x00")) {
			continue
		}
		response, err := http.Post(url, "application/octet-stream", bytes.NewReader(kv.Value))
		noError(t, err)
		var stored decode.Stored
		noError(t, json.NewDecoder(response.Body).Decode(&stored))
		response.Body.Close()
		var got, want map[string]any
		if err := json.Unmarshal(stored.JSON, &got); err != nil {
			t.Errorf("%s is not decoded: %s", kv.Key, stored.Note)
			continue
		}
		at := apiPath(t, kube, got)
		if at == "" {
			continue
		}
		noError(t, kube.Try("GET", at, "", &want))
		// The API server derives this from the mod revision. It differs after a newer write.
		metadata := want["metadata"].(map[string]any)
		if metadata["resourceVersion"] != fmt.Sprint(kv.ModRevision) {
			continue
		}
		delete(metadata, "resourceVersion")
		if !reflect.DeepEqual(got, withoutNulls(want)) {
			served, _ := json.Marshal(want) // it came from JSON
			t.Errorf("%s is decoded as\n%s\nand served as\n%s", kv.Key, stored.JSON, served)
		}
		kinds[got["kind"].(string)] = true
	}
	t.Logf("compared objects of these kinds: %v", kinds)
	if !kinds["Deployment"] || !kinds["Secret"] || !kinds["ClusterRole"] {
		t.Error("some of the test's kinds were not compared")
	}
}

// apiPath returns an object's path at the API server, or "" for a kind that it does not serve.
func apiPath(t *testing.T, kube *kubetest.Cluster, object map[string]any) string {
	group := "/api/v1"
	if version := object["apiVersion"].(string); version != "v1" {
		group = "/apis/" + version
	}
	var discovery struct{ Resources []struct{ Name, Kind string } }
	noError(t, kube.Try("GET", group, "", &discovery))
	metadata := object["metadata"].(map[string]any)
	if namespace, ok := metadata["namespace"].(string); ok {
		group = path.Join(group, "namespaces", namespace)
	}
	for _, r := range discovery.Resources {
		if r.Kind == object["kind"] && !strings.Contains(r.Name, "/") {
			return path.Join(group, r.Name, metadata["name"].(string))
		}
	}
	return ""
}

// withoutNulls removes the null fields of a JSON value, in place, as the decoder omits them.
func withoutNulls(value any) any {
	switch value := value.(type) {
	case map[string]any:
		for name, field := range value {
			if withoutNulls(field) == nil {
				delete(value, name)
			}
		}
	case []any:
		for _, item := range value {
			withoutNulls(item)
		}
	}
	return value
}

const webDeployment = `{"metadata": {"name": "web"}, "spec": {"replicas": 0,
	"selector": {"matchLabels": {"app": "web"}},
	"template": {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{
		"name": "web", "image": "web:1", "resources": {"limits": {"memory": "64Mi"}},
		"readinessProbe": {"httpGet": {"port": "http"}}}]}}}}`

const widgetDefinition = `{"metadata": {"name": "widgets.example.com"}, "spec": {
	"group": "example.com", "scope": "Cluster", "names": {"plural": "widgets", "kind": "Widget"},
	"versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {
		"type": "object", "properties": {"color": {"type": "string"}}}}}]}}`

// encryptSecrets has a key of 16 zero bytes.
const encryptSecrets = `{"apiVersion": "apiserver.config.k8s.io/v1",
	"kind": "EncryptionConfiguration", "resources": [{"resources": ["secrets"], "providers": [
		{"aesgcm": {"keys": [{"name": "test", "secret": "AAAAAAAAAAAAAAAAAAAAAA=="}]}},
		{"identity": {}}]}]}`
