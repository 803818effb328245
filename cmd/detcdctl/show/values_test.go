package show

import (
	"strings"
	"testing"
	"unicode"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	k8s "github.com/detcd/detcd/internal/decode/decodetest"
	"github.com/detcd/detcd/node/inspectpb"
)

// threeWays are what blame, history and restore answer of a key that had one value and then another.
func threeWays(key, first, second string, view View) map[string]Printable {
	a := &mvccpb.KeyValue{Key: []byte(key), Value: []byte(first), ModRevision: 2, Version: 1}
	b := &mvccpb.KeyValue{Key: []byte(key), Value: []byte(second), ModRevision: 3, Version: 2}
	return map[string]Printable{
		"blame": Blame(a.Key, &inspectpb.HistoryResponse{Versions: []*inspectpb.KeyVersion{
			{Value: b.Value, ModRevision: 3, Version: 2}, {Value: a.Value, ModRevision: 2, Version: 1},
		}}, 0, view),
		"history": History(&pb.WatchResponse{Events: []*mvccpb.Event{{Kv: a}, {Kv: b}}}, true, view),
		"restore": Restore(&RestorePlan{Changes: []Change{{Now: a, Then: b}}}, false, view),
	}
}

func deployment(replicas uint64, manager string) string {
	metadata := k8s.Field(1, k8s.Field(1, "web"), k8s.Field(17, k8s.Field(1, manager)))
	return k8s.Object("apps/v1", "Deployment", metadata, k8s.Field(2, k8s.Int(1, replicas)))
}

func TestView_ShowsWhatChanged(t *testing.T) {
	long := strings.Repeat("é", 1000)
	for name, c := range map[string]struct{ first, second, want string }{
		"protobuf": {deployment(3, "a"), deployment(5, "b"), "    - spec.replicas: 3\n    + spec.replicas: 5\n"},
		"JSON":     {`{"a": {"b": "x"}, "c": 1}`, `{"a": {"b": "y"}, "c": 1}`, "    - a.b: \"x\"\n    + a.b: \"y\"\n"},
		"spaces":   {`{"a": 1}`, `{"a":1}`, "      (no displayed field differs)\n"},
		"a file": {`{"f": "one\ntwo\n"}`, `{"f": "one\n2\n"}`,
			"    ~ f:\n        one\n    -   two\n    +   2\n"},
		"its line end": {`{"f": "1\n2\n"}`, `{"f": "1\n2"}`, `    + f: "1\n2"` + "\n"},
		"far behind": {`["` + long + `old` + long + `"]`, `["` + long + `new"]`,
			"    + [0]: ..." + long[:contextBytes] + "new\"\n"},
		"encrypted": {deployment(3, "a"), "k8s:enc:kms:v2:\x01", "    + (16 bytes, encrypted by Kubernetes with kms)\n"},
	} {
		for command, answer := range threeWays("k", c.first, c.second, View{Decode: true}) {
			if got := shown(t, answer, Options{Format: "simple"}); !strings.Contains(got, c.want) {
				t.Errorf("%s, %s:\n%s\nwant in it\n%s", name, command, got, c.want)
			}
		}
	}
	const want = `3 PUT by unknown (manager: kubectl)
    - spec.replicas: 3
    + spec.replicas: 5
2 PUT by unknown (manager: helm)
    + apiVersion: "apps/v1"
    + kind: "Deployment"
    + metadata.name: "web"
    + spec.replicas: 3
Output is truncated: --full shows the rest.
`
	blame := threeWays("k", deployment(3, "helm"), deployment(5, "kubectl"), View{Decode: true})["blame"]
	if got := shown(t, blame, Options{Format: "simple"}); got != want {
		t.Errorf("blame prints\n%s\nwant\n%s", got, want)
	}
}

func TestView_HidesSecretsUntilAskedFor(t *testing.T) {
	const applied = "kubectl.kubernetes.io/last-applied-configuration"
	secret := func(password string) string {
		metadata := k8s.Field(1, k8s.Field(1, "db"), k8s.Entry(12, applied, "{\n"+password+"\n}"))
		return k8s.Object("v1", "Secret", metadata, k8s.Entry(2, "password", password), k8s.Field(77, password))
	}
	const inSecrets = "/registry/secrets/default/db"
	for name, c := range map[string]struct{ key, first, second string }{
		"protobuf":         {"copy", secret("hunter1"), secret("hunter2")},
		"damaged":          {"copy", secret("hunter1") + "\xff", secret("hunter2")[:100] + "hunter2"},
		"JSON":             {"copy", `{"apiVersion": "v1", "kind": "Secret", "stringData": {"a": "hunter1"}}`, "{}"},
		"text":             {inSecrets, "hunter1", "hunter2"},
		"names of fields":  {inSecrets, `{"hunter1": 1}`, `{"hunter2": 1}`},
		"encrypted, later": {inSecrets, secret("hunter1"), "k8s:enc:kms:v2:"},
	} {
		for _, o := range []Options{{Format: "simple"}, {Format: "table"}, {Format: "simple", Hex: true}} {
			for _, view := range []View{
				{}, {Secrets: true}, {Decode: true, Full: true}, {Decode: true, Full: true, Secrets: true},
			} {
				for command, answer := range threeWays(c.key, c.first, c.second, view) {
					got := shown(t, answer, o)
					shows := strings.Contains(got, "hunter") || strings.Contains(got, "aHVudGVy") ||
						strings.Contains(got, `\x68\x75\x6e`)
					if shows != view.Secrets {
						t.Errorf("%s, %s, %+v, %+v:\n%s", name, command, o, view, got)
					}
				}
			}
		}
	}
	restore := threeWays("k", secret("1"), secret("2"), View{Decode: true})["restore"]
	got := shown(t, restore, Options{Format: "simple"})
	if !strings.Contains(got, "+ data.password: (hidden)\n") || !strings.Contains(got, "--show-secrets") {
		t.Errorf("it does not say which field has changed, and how to see it:\n%s", got)
	}
}

func TestView_CutsWhatIsLarge(t *testing.T) {
	for name, value := range map[string]string{
		"bytes": strings.Repeat("\x00", 50_000), "lines": strings.Repeat("line\n", 10_000),
		"fields": "[" + strings.Repeat("1,", 20_000) + "1]", "a name": `{"` + strings.Repeat("n", 50_000) + `": 1}`,
	} {
		for _, view := range []View{{Decode: true}, {Decode: true, Full: true}} {
			for command, answer := range threeWays("k", "{}", value, view) {
				got := shown(t, answer, Options{Format: "simple"})
				if (len(got) > 20_000) != view.Full || strings.Contains(got, "--full") == view.Full {
					t.Errorf("%s, %s, %+v: %d bytes: %.300s", name, command, view, len(got), got)
				}
			}
		}
	}
}

func TestView_NothingSteersTheTerminal(t *testing.T) {
	const evil, asJSON = "\x1b[2J\r\u202e\u009b\nforged", `\u001b[2J\r\u202e\u009b\nforged`
	for _, value := range []string{
		evil, "k8s:enc:" + evil + ":", k8s.Object(evil, evil), deployment(1, evil),
		`{"` + asJSON + `": [{"name": "` + asJSON + `", "lines": "a\nforged\n"}]}`,
	} {
		for command, answer := range threeWays("k", "{}", value, View{Decode: true, Secrets: true, Full: true}) {
			for _, format := range []string{"simple", "table"} {
				got := shown(t, answer, Options{Format: format})
				if strings.Contains(got, "\nforged") ||
					strings.ContainsFunc(got, func(r rune) bool { return r != '\n' && !unicode.IsPrint(r) }) {
					t.Errorf("%s, %s: %q", command, format, got)
				}
			}
		}
	}
}

func TestView_LeavesFormatsForProgramsAlone(t *testing.T) {
	const key = "/registry/secrets/default/db"
	decoded := threeWays(key, "1", deployment(1, "a"), View{Decode: true})
	for command, answer := range threeWays(key, "1", deployment(1, "a"), View{}) {
		for _, o := range []Options{{Format: "json"}, {Format: "fields"}} {
			if got, want := shown(t, decoded[command], o), shown(t, answer, o); got != want {
				t.Errorf("%s, %s:\n%s\nwant\n%s", command, o.Format, got, want)
			}
		}
	}
}
