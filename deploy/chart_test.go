package deploy_test

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

var rewrite = flag.Bool("rewrite", false, "regenerate kubernetes/detcd.yaml and the chart's alerts")

const chart = "helm/detcd"

// helm runs Helm without a cluster, and returns both outputs.
func helm(t *testing.T, args ...string) (string, error) {
	t.Helper()
	suite.DependOnSources(t)
	if _, err := exec.LookPath("helm"); err != nil {
		t.Skip("needs helm")
	}
	c := exec.Command("helm", args...)
	c.Env = append(os.Environ(), "KUBECONFIG="+filepath.Join(t.TempDir(), "none"))
	out, err := c.CombinedOutput()
	return string(out), err
}

// render returns the manifest of the release detcd in the namespace somewhere.
func render(t *testing.T, args ...string) string {
	t.Helper()
	args = append([]string{"template", "detcd", chart, "--namespace=somewhere"}, args...)
	out, err := helm(t, args...)
	if err != nil {
		t.Fatalf("helm %q: %v\n%s", args, err, out)
	}
	return strings.TrimPrefix(out, "---\n")
}

func rendered(t *testing.T, args ...string) map[string]object {
	t.Helper()
	return parseDocuments(t, chart, render(t, args...))
}

// checkGenerated compares a committed file with the content that it is generated from.
func checkGenerated(t *testing.T, path, want string) {
	t.Helper()
	if *rewrite {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if read(t, path) != want {
		t.Errorf("deploy/%s is outdated: run `go test ./deploy -run %s -rewrite`", path, t.Name())
	}
}

// A chart cannot read files outside its directory, and Helm warns of a symbolic link at each use.
func TestChart_HasTheCurrentAlerts(t *testing.T) {
	checkGenerated(t, chart+"/files/alerts.yaml", read(t, "alerts.yaml"))
}

const plainHeader = `# A three-member cluster without TLS, for any namespace:
#
#   kubectl apply -n my-namespace -f detcd.yaml
#
# Once it is ready, forbid a second bootstrap, which would serve an empty store:
#
#   kubectl patch -n my-namespace configmap detcd -p '{"data":{"initial-cluster-state":"existing"}}'
#
# The image is not public yet: build it with ` + "`make image`" + `, and load it (deploy/README.md).
# Give clients all endpoints from the ConfigMap, or else http://detcd-client:2379.
# For continuous backup, first create a Secret detcd-backup with ETCD_BACKUP_TO and the credentials.
# For TLS and scaling, use the Helm chart, from which this file is generated: docs/kubernetes.md.
`

func TestChart_RendersThePlainManifest(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	text := render(t, "--set=tls.enabled=false", "--show-only=templates/configmap.yaml",
		"--show-only=templates/services.yaml", "--show-only=templates/statefulset.yaml",
		"--show-only=templates/disruptionbudget.yaml", "--show-only=templates/networkpolicy.yaml")
	text = regexp.MustCompile(`(?m)^(# Source: .*|  namespace: .*|)\n`).ReplaceAllString(text, "")
	text = strings.ReplaceAll(text, ".somewhere.svc", "")
	checkGenerated(t, "kubernetes/detcd.yaml", plainHeader+text)
}

func TestChart_BitnamiValuesNameTheImage(t *testing.T) {
	const path = "helm/bitnami-values.yaml"
	for _, values := range documents(t, path) {
		checkImage(t, path, fmt.Sprintf("%v/%v:%v", values.get("image", "registry"),
			values.get("image", "repository"), values.get("image", "tag")))
	}
}

// allFeatures turns on every optional object and field, except cert-manager's.
const allFeatures = "--values=helm/testdata/all.yaml"

func TestChart_Lints(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	for _, values := range []string{"--set=replicas=1", allFeatures, "--set=tls.certManager=true"} {
		if out, err := helm(t, "lint", "--strict", chart, values); err != nil {
			t.Errorf("%s: %v\n%s", values, err, out)
		}
	}
}

// A key or random value in a render would change with each sync of a GitOps tool.
func TestChart_RendersNoSecret(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	first := render(t, allFeatures)
	if first != render(t, allFeatures, "--is-upgrade") || strings.Contains(first, "\nkind: Secret") {
		t.Error("a render has a Secret, or differs from the previous one")
	}
}

func TestChart_MembersFitTogether(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	set := rendered(t, allFeatures)["StatefulSet/detcd"]
	container := set.list("spec", "template", "spec", "containers")[0]
	checkImage(t, chart, container["image"].(string))
	args, environ := container.told(map[string]string{
		"metadata.name": "detcd-2", "metadata.namespace": "somewhere"})
	told := serverFlags(t).settings(t, chart, args, environ)
	checkMember(t, chart, told)
	clientFlags(t).settings(t, chart, nil, environ)
	if told["client-cert-auth"] != "true" || told["peer-client-cert-auth"] != "true" ||
		told["peer-trusted-ca-file"] == told["trusted-ca-file"] {
		t.Errorf("the ports need client certificates of separate CAs: %v", told)
	}
	mounts := container.list("volumeMounts")
	for name, value := range told {
		holds := func(m object) bool { return m["mountPath"] == filepath.Dir(value) }
		if strings.HasSuffix(name, "-file") && !slices.ContainsFunc(mounts, holds) {
			t.Errorf("--%s=%s is on no volume", name, value)
		}
	}
}

func TestChart_BothIssuersFillTheMountedSecrets(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	role := rendered(t, allFeatures)["Role/detcd-renew"]
	own := fmt.Sprint(role.list("rules")[0]["resourceNames"])
	managed := rendered(t, allFeatures, "--set=tls.certManager=true")
	for holder, issuer := range map[string]string{"server": "client-ca", "peer": "peer-ca",
		"client": "client-ca", "user-root": "client-ca", "user-app": "client-ca"} {
		name := "detcd-" + holder
		c := managed["Certificate/"+name]
		if c.get("spec", "secretName") != name || !strings.Contains(own, name) ||
			c.get("spec", "issuerRef", "name") != "detcd-"+issuer ||
			managed["Issuer/detcd-"+issuer] == nil {
			t.Errorf("%s: the Certificate is %v, and the renewal may write %s", name, c, own)
		}
	}
	if managed["Job/detcd-certs"] != nil || managed["CronJob/detcd-renew"] != nil {
		t.Error("the chart's jobs would overwrite cert-manager's Secrets")
	}
}

func TestChart_AlertsSelectTheRelease(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	all := rendered(t, "--set=alerts.enabled=true,backup.to=s3://backups/prod,fullnameOverride=kv")
	rules := fmt.Sprint(all["PrometheusRule/kv"])
	if strings.Contains(rules, `job="detcd`) || !strings.Contains(rules, `up{job="somewhere/kv"}`) ||
		!strings.Contains(rules, `{namespace="somewhere", cronjob="kv-drill"}`) {
		t.Errorf("the rules select other jobs: %s", rules)
	}
	if all["PodMonitor/kv"] == nil || all["CronJob/kv-drill"] == nil {
		t.Error("the PodMonitor or the drill is missing")
	}
}

// A StatefulSet replaces no second pod while the first is not ready.
func TestChart_RecoveryChangesOnlyTheFile(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	before := fmt.Sprint(rendered(t)["StatefulSet/detcd"])
	for values, want := range map[string]string{
		`{name: jan-9, from: survivors, members: [detcd-0, detcd-2]}`: "jan-9 from=survivors " +
			"members=detcd-0,detcd-2",
		`{name: 20270109, from: "/a b.db", members: detcd-1, keepRevisions: true}`: `20270109 ` +
			`"from=/a b.db" members=detcd-1 keep-revisions=true`,
		`{name: x, from: "s3://b/p?region=r", series: 5f, branch: a1, toRevision: 1799148949370812,
		  identity: key.txt}`: "x from=s3://b/p?region=r branch=a1 " +
			"identity=/etc/detcd/identity/key.txt series=5f to-revision=1799148949370812",
		`{name: x, from: "s3://b", toTime: 2027-01-09T10:00:00Z}`: "x from=s3://b " +
			"to-time=2027-01-09T10:00:00Z",
		`{name: x, from: "s3://b", toEntry: "7"}`: "x from=s3://b to-entry=7",
	} {
		path := filepath.Join(t.TempDir(), "values.yaml")
		content := "recovery: " + strings.ReplaceAll(values, "\t", "")
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		all := rendered(t, "--values="+path)
		if got := all["ConfigMap/detcd"].get("data", "recovery"); got != want {
			t.Errorf("%s: the file has %q, want %q", values, got, want)
		}
		if fmt.Sprint(all["StatefulSet/detcd"]) != before {
			t.Errorf("%s changes the StatefulSet", values)
		}
	}
}

func TestChart_RefusesBadValues(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	const recovery = "recovery.name=x,recovery.from="
	for values, want := range map[string]string{
		"replica=5":                              "replica",
		"replicas=2":                             "replicas",
		"tls.enable=false":                       "enable",
		"tls.users={a_b}":                        "users",
		"tls.enabled=false,tls.certManager=true": "needs tls.enabled",
		"backup.to=backups":                      "backup",
		"backup.to=s3://b,backup.recipient=age1": "set backup.drill.identitySecret",
		`podLabels.app\.kubernetes\.io/name=x`:   "podLabels",
		"recovery.name=x":                        "needs recovery.from",
		"recovery.from=survivors":                "needs recovery.name",
		"recovery.name=a b,recovery.from=/x":     "name",
		recovery + "survivor":                    "from",
		recovery + `/a"b`:                        "from",

		"tls.enabled=false,tls.users={a}":                                        "need tls.enabled",
		"networkPolicy.enabled=false,networkPolicy.clients[0].ipBlock.cidr=::/0": "needs network",

		"fullnameOverride=" + strings.Repeat("x", 47):                 "at most 46",
		recovery + "survivors,recovery.members={detcd-3}":             "but the pods are",
		recovery + "survivors,recovery.toEntry=1":                     "only to a bucket",
		recovery + "s3://b,recovery.toTime=10m":                       "toTime",
		recovery + "s3://b,recovery.toEntry=1,recovery.toRevision=10": "set only one",
	} {
		out, err := helm(t, "template", chart, "--set="+values)
		if err == nil || !strings.Contains(out, want) {
			t.Errorf("%s: error %v, want %q:\n%.300s", values, err, want, out)
		}
	}
}
