package deploy_test

import (
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v2"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// service is a container as compose.yaml describes it. What is not here is refused.
type service struct {
	Image           string
	Restart         string
	ReadOnly        bool     `yaml:"read_only"`
	CapDrop         []string `yaml:"cap_drop"`
	SecurityOpt     []string `yaml:"security_opt"`
	StopGracePeriod string   `yaml:"stop_grace_period"`
	Healthcheck     struct {
		Test        []string
		Interval    string
		Timeout     string
		StartPeriod string `yaml:"start_period"`
	}
	Environment map[string]string
	Ports       []string
	Volumes     []string
}

type composition struct {
	Member      service           `yaml:"x-member"`
	Environment map[string]string `yaml:"x-environment"`
	Services    map[string]service
	Volumes     map[string]struct{}
}

func TestCompose_MembersFitTogether(t *testing.T) {
	var c composition
	if err := yaml.UnmarshalStrict([]byte(read(t, "compose/compose.yaml")), &c); err != nil {
		t.Fatal(err)
	}
	if len(c.Services) != 3 {
		t.Errorf("%d services", len(c.Services))
	}
	images := regexp.MustCompile(`ghcr\.io/\S+`) // also in the header's commands
	for _, image := range images.FindAllString(read(t, "compose/compose.yaml"), -1) {
		checkImage(t, "compose.yaml", image)
	}
	published := map[string]bool{}
	for name, s := range c.Services {
		where := "compose.yaml, " + name
		checkImage(t, where, s.Image)
		told := serverFlags(t).settings(t, where, nil, s.Environment)
		ports := checkMember(t, where, told)
		if told["name"] != name || told["initial-advertise-peer-urls"] != "https://"+name+":"+ports["listen-peer-urls"] {
			t.Errorf("%s: the member is %q, at %s", where, told["name"], told["initial-advertise-peer-urls"])
		}
		if told["peer-trusted-ca-file"] == told["trusted-ca-file"] {
			t.Errorf("%s: the peer port trusts the clients' CA", where)
		}
		client := clientFlags(t).settings(t, where, nil, s.Environment)
		if client["endpoints"] != "https://localhost:"+ports["listen-client-urls"] {
			t.Errorf("%s: the health check asks %s", where, client["endpoints"])
		}
		mounts := map[string]string{}
		for _, v := range s.Volumes {
			parts := strings.Split(v, ":")
			mounts[parts[1]] = parts[0]
		}
		volume := mounts[filepath.Dir(told["data-dir"])]
		if _, declared := c.Volumes[volume]; !declared || volume != name {
			t.Errorf("%s: the data in %s is on volume %q", where, told["data-dir"], volume)
		}
		for _, file := range []string{told["cert-file"], told["key-file"], told["trusted-ca-file"], told["peer-cert-file"], told["peer-key-file"], told["peer-trusted-ca-file"]} {
			if mounts[filepath.Dir(file)] != "./tls/members/"+name {
				t.Errorf("%s: %q is not among the certificates, which are at %v", where, file, mounts)
			}
		}
		for _, file := range []string{client["cert"], client["key"], client["cacert"]} {
			if mounts[filepath.Dir(file)] != "./tls/clients/client" {
				t.Errorf("%s: %q is not among the client's files: %v", where, file, mounts)
			}
		}
		for _, p := range s.Ports {
			if !strings.HasPrefix(p, "127.0.0.1:") || !strings.HasSuffix(p, ":"+ports["listen-client-urls"]) || published[p] {
				t.Errorf("%s: publishes %s", where, p)
			}
			published[p] = true
		}
	}
}

// docker-compose 1, which Debian has, refuses some of what its successor takes. Whether that one takes the file is checked in the module compose.
func TestCompose_TheOldToolReadsIt(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	tool, err := exec.LookPath("docker-compose")
	if err != nil {
		t.Skip("needs docker-compose")
	}
	if said, err := exec.Command(tool, "--file", "compose/compose.yaml", "config", "--quiet").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, said)
	}
}

// object is a part of a Kubernetes object. Whether all its fields exist is checked with Kubernetes' own types, in the module kubernetes.
type object map[string]any

// documents reads the objects of a file, by kind and name.
func documents(t testing.TB, path string) map[string]object {
	t.Helper()
	return parseDocuments(t, path, read(t, path))
}

func parseDocuments(t testing.TB, path, content string) map[string]object {
	t.Helper()
	found := map[string]object{}
	for _, text := range strings.Split(content, "\n---\n") {
		var raw map[any]any
		if err := yaml.UnmarshalStrict([]byte(text), &raw); err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		o := plain(raw).(object)
		found[fmt.Sprint(o["kind"], "/", o.get("metadata", "name"))] = o
	}
	return found
}

// plain gives all maps keys that are strings.
func plain(v any) any {
	switch v := v.(type) {
	case map[any]any:
		o := object{}
		for key, value := range v {
			o[fmt.Sprint(key)] = plain(value)
		}
		return o
	case []any:
		for i := range v {
			v[i] = plain(v[i])
		}
	}
	return v
}

// get follows a path of fields, and returns nil where one is missing.
func (o object) get(path ...string) any {
	value := any(o)
	for _, field := range path {
		in, _ := value.(object)
		value = in[field]
	}
	return value
}

func (o object) list(path ...string) []object {
	var found []object
	items, _ := o.get(path...).([]any)
	for _, item := range items {
		found = append(found, item.(object))
	}
	return found
}

// container is what a container of a pod is told. What the Downward API fills in has the given values.
func (o object) told(filled map[string]string) (args []string, environ map[string]string) {
	environ = map[string]string{}
	for _, e := range o.list("env") {
		value, _ := e["value"].(string)
		if field, ok := e.get("valueFrom", "fieldRef", "fieldPath").(string); ok {
			value = filled[field]
		}
		environ[e["name"].(string)] = value
	}
	words, _ := o["args"].([]any)
	for _, word := range words {
		args = append(args, regexp.MustCompile(`\$\((\w+)\)`).ReplaceAllStringFunc(word.(string), func(v string) string { return environ[v[2:len(v)-1]] }))
	}
	return args, environ
}

func TestKubernetes_ObjectsFitTogether(t *testing.T) {
	all := documents(t, "kubernetes/detcd.yaml")
	set, headless, clients := all["StatefulSet/detcd"], all["Service/detcd"], all["Service/detcd-client"]
	pod := object{"pod": set.get("spec", "template")}
	labels := fmt.Sprint(pod.get("pod", "metadata", "labels"))
	for what, selector := range map[string]any{
		"the StatefulSet": set.get("spec", "selector", "matchLabels"), "the headless service": headless.get("spec", "selector"),
		"the clients' service":    clients.get("spec", "selector"),
		"the PodDisruptionBudget": all["PodDisruptionBudget/detcd"].get("spec", "selector", "matchLabels"),
	} {
		if fmt.Sprint(selector) != labels {
			t.Errorf("%s selects %v, and the pods are %s", what, selector, labels)
		}
	}
	if set.get("spec", "serviceName") != "detcd" || headless.get("spec", "clusterIP") != "None" || headless.get("spec", "publishNotReadyAddresses") != true || set.get("spec", "podManagementPolicy") != "Parallel" {
		t.Error("members need names before they are ready, and must start together")
	}

	container := pod.list("pod", "spec", "containers")[0]
	checkImage(t, "StatefulSet", container["image"].(string))
	names := map[string]string{} // of ports
	for _, p := range container.list("ports") {
		names[p["name"].(string)] = fmt.Sprint(p["containerPort"])
	}
	for _, p := range headless.list("spec", "ports") {
		if names[p["name"].(string)] != fmt.Sprint(p["port"]) {
			t.Errorf("the headless service has port %v", p)
		}
	}
	for _, p := range clients.list("spec", "ports") {
		if p["targetPort"] != "client" {
			t.Errorf("the clients' service has port %v", p)
		}
	}
	for i := range set.get("spec", "replicas").(int) {
		name := fmt.Sprintf("detcd-%d", i)
		args, environ := container.told(map[string]string{"metadata.name": name, "metadata.namespace": "somewhere"})
		told := serverFlags(t).settings(t, name, args, environ)
		ports := checkMember(t, name, told)
		if ports["listen-client-urls"] != names["client"] || ports["listen-peer-urls"] != names["peer"] || ports["listen-metrics-urls"] != names["metrics"] {
			t.Errorf("%s listens on %v, and the container's ports are %v", name, ports, names)
		}
		if want := "http://" + name + ".detcd.somewhere.svc:" + names["peer"]; told["initial-advertise-peer-urls"] != want {
			t.Errorf("%s is at %s, not %s", name, told["initial-advertise-peer-urls"], want)
		}
		if mount := container.list("volumeMounts")[0]["mountPath"].(string); filepath.Dir(told["data-dir"]) != mount {
			t.Errorf("%s: the data is in %s, and the volume at %s", name, told["data-dir"], mount)
		}
	}
	for probe, path := range map[string]string{"startupProbe": "/livez", "livenessProbe": "/livez", "readinessProbe": "/readyz"} {
		if container.get(probe, "httpGet", "path") != path || container.get(probe, "httpGet", "port") != "metrics" {
			t.Errorf("%s asks %v", probe, container.get(probe, "httpGet"))
		}
		if !strings.Contains(read(t, "../netio/apiserver/web/health.go"), `s.handleChecks(mux, "`+path[1:]+`"`) {
			t.Errorf("detcd no longer serves %s", path)
		}
	}
}

func TestKubernetes_OnlyMembersReachThePeerPort(t *testing.T) {
	all := documents(t, "kubernetes/detcd.yaml")
	policy := all["NetworkPolicy/detcd"]
	members := all["StatefulSet/detcd"].get("spec", "selector")
	sources := map[any]string{} // by port
	for _, rule := range policy.list("spec", "ingress") {
		for _, p := range rule.list("ports") {
			sources[p["port"]] += fmt.Sprint(rule["from"])
		}
	}
	want := map[any]string{}
	for _, p := range all["Service/detcd"].list("spec", "ports") {
		want[p["port"]] = "<nil>"
		if p["name"] == "peer" {
			want[p["port"]] = fmt.Sprint([]object{{"podSelector": members}})
		}
	}
	if fmt.Sprint(policy.get("spec", "podSelector")) != fmt.Sprint(members) || !maps.Equal(sources, want) {
		t.Errorf("the policy is %v; want these sources: %v", policy["spec"], want)
	}
}

// An installation of 0.4.0 keeps its data only if these stay the same.
func TestKubernetes_KeepsTheIdentityOfEarlierManifests(t *testing.T) {
	set := documents(t, "kubernetes/detcd.yaml")["StatefulSet/detcd"]
	container := set.list("spec", "template", "spec", "containers")[0]
	args, environ := container.told(map[string]string{"metadata.namespace": "ns"})
	told := serverFlags(t).settings(t, "StatefulSet", args, environ)
	for want, got := range map[string]any{
		"map[matchLabels:map[app.kubernetes.io/name:detcd]]": set.get("spec", "selector"),
		"[map[metadata:map[name:data] spec:map[accessModes:[ReadWriteOnce] resources:" +
			"map[requests:map[storage:8Gi]]]]]": set.get("spec", "volumeClaimTemplates"),
		"/var/lib/detcd/data": told["data-dir"],
		"detcd.ns":            told["initial-cluster-token"],
	} {
		if fmt.Sprint(got) != want {
			t.Errorf("the StatefulSet has %v, want %s", got, want)
		}
	}
}

func TestKubernetes_TheDrillUsesTheClientsService(t *testing.T) {
	job := documents(t, "kubernetes/drill.yaml")["CronJob/detcd-drill"] // the alert has this name
	drill := job.list("spec", "jobTemplate", "spec", "template", "spec", "containers")[0]
	checkImage(t, "CronJob", drill["image"].(string))
	service := documents(t, "kubernetes/detcd.yaml")["Service/detcd-client"]
	want := fmt.Sprintf("[backup verify $(BACKUP_URL) --endpoints=http://%v:%v]",
		service.get("metadata", "name"), service.list("spec", "ports")[0]["port"])
	if got := fmt.Sprint(drill["args"]); got != want {
		t.Errorf("the job runs %s, not %s", got, want)
	}
}

// kubeadm's manifest has one container, by the name etcd. What it tells it is tried in
// internal/e2e.
func TestKubeadm_ThePatchExchangesTheImage(t *testing.T) {
	pod := documents(t, "kubeadm/etcd0+strategic.yaml")["Pod/etcd"]
	containers := pod.list("spec", "containers")
	if len(containers) != 1 || containers[0]["name"] != "etcd" || len(containers[0]) != 2 {
		t.Fatalf("the patch changes %v", containers)
	}
	if pod.get("spec", "securityContext", "runAsUser") != 0 {
		t.Error("the image's own user can't read kubeadm's keys")
	}
	checkImage(t, "kubeadm", containers[0]["image"].(string))
}

// checkImage holds that all files name the image of this version.
func checkImage(t testing.TB, where, image string) {
	t.Helper()
	version := regexp.MustCompile(`const Version = "(.*)"`).FindStringSubmatch(read(t, "../internal/build/build.go"))
	if want := "ghcr.io/detcd/detcd:" + version[1]; image != want {
		t.Errorf("%s: the image is %s, not %s", where, image, want)
	}
}
