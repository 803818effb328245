package decode

import (
	"encoding/json"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	pb "github.com/detcd/detcd/internal/decode/decodetest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// The module in the folder kinds compares all known kinds with Kubernetes' own JSON. Here is what
// Kubernetes' types can't make.

const damaged = "an object of Kubernetes that can't be decoded: it is damaged"

var named1 = pb.Field(1, pb.Field(1, "a"))

// samples are stored values, each with its JSON or its note.
var samples = map[string]struct{ value, want string }{
	"a name that is inline in other types": {
		pb.Object("node.k8s.io/v1", "RuntimeClass", named1, pb.Field(2, "runsc")),
		`{"apiVersion":"node.k8s.io/v1","kind":"RuntimeClass","metadata":{"name":"a"},"handler":"runsc"}`,
	},
	"a fraction of a second": {
		pb.Object("coordination.k8s.io/v1", "Lease", pb.Field(2, pb.Field(4, pb.Int(1, 60), pb.Int(2, 5000)))),
		`{"apiVersion":"coordination.k8s.io/v1","kind":"Lease","spec":{"renewTime":"1970-01-01T00:01:00.000005Z"}}`,
	},
	"a field of a newer Kubernetes": {
		pb.Object("v1", "ConfigMap", pb.Entry(2, "k", "\x1b\xff"), pb.Int(90, 1), pb.Int(90, 2)),
		`{"apiVersion":"v1","kind":"ConfigMap","data":{"k":"\u001b` + "\ufffd" + `"},"field 90":[1,2]}`,
	},
	"an unknown kind": {
		pb.Object("x/v1", "Y", named1, pb.Field(2, pb.Field(1, "text"), pb.Field(2, "\xff"))),
		`{"apiVersion":"x/v1","kind":"Y","metadata":{"name":"a"},"field 2":{"field 1":"text","field 2":"/w=="}}`,
	},
	"cut off":          {pb.Object("v1", "Pod", named1)[:18], damaged},
	"no kind":          {"k8s\x00", damaged},
	"a wrong type":     {pb.Object("v1", "Pod", pb.Int(1, 7)), damaged},
	"a field twice":    {pb.Object("v1", "Pod", named1, named1), damaged},
	"a list in pieces": {pb.Object("v1", "ConfigMap", pb.Entry(2, "a", ""), named1, pb.Entry(2, "b", "")), damaged},
	"encrypted":        {"k8s:enc:aescbc:v1:key1:\x01\x02", "encrypted by Kubernetes with aescbc"},
	"an odd provider":  {"k8s:enc:\x1b[2J:", "encrypted by Kubernetes"},
	"CBOR":             {"\xd9\xd9\xf7\xa0", "CBOR, which is not decoded"},
}

func TestKubernetes(t *testing.T) {
	for name, c := range samples {
		if got, ok := Kubernetes([]byte(c.value)); !ok || string(got.JSON)+got.Note != c.want {
			t.Errorf("%s: %s%s, want %s", name, got.JSON, got.Note, c.want)
		}
	}
	for _, other := range []string{"", "k8s", `{"kind": "Pod"}`} {
		if _, ok := Kubernetes([]byte(other)); ok {
			t.Errorf("%q is taken for a binary form", other)
		}
	}
}

// A value that is made to grow, or to recurse, takes a bounded amount of memory.
func TestKubernetes_HostileValues(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	nested := "\xff"
	for range 3000 {
		nested = pb.Field(2, nested)
	}
	fill := func(s string) string { return strings.Repeat(s, (MaxBytes-100)/len(s)) }
	lookupMessage("") // the table is read once
	for name, c := range map[string]struct{ value, note string }{
		"empty items": {pb.Object("v1", "Pod", pb.Field(2, fill(pb.Field(2)))), ""},
		"long names":  {pb.Object("v1", "Pod", pb.Field(2, fill(pb.Field(2, pb.Field(13, "x"))))), "too large"},
		"escapes":     {pb.Object("v1", "Pod", pb.Field(1, pb.Field(1, fill("\x01")))), "too large"},
		"too long":    {pb.Object("v1", "Pod", strings.Repeat(" ", MaxBytes)), "too large"},
		"nested":      {pb.Object("x/v1", "Y", nested), ""},
		"nested JSON": {pb.Object("apps/v1", "ControllerRevision", pb.Field(2, pb.Field(1, fill("[")))), ""},
	} {
		value := []byte(c.value)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		got, _ := Kubernetes(value)
		runtime.ReadMemStats(&after)
		if !strings.HasSuffix(got.Note, c.note) || c.note == "" && !json.Valid(got.JSON) {
			t.Errorf("%s: %d bytes of JSON, and the note %q", name, len(got.JSON), got.Note)
		}
		if n := strings.Count(string(got.JSON), `"field 2":{`); n > maxDepth {
			t.Errorf("%s: it has gone %d levels deep", name, n)
		}
		if all := after.TotalAlloc - before.TotalAlloc; all > 8*maxJSONBytes { // with the garbage
			t.Errorf("%s: it has allocated %d MiB", name, all>>20)
		}
	}
	if v := Read(nil, []byte(strings.Repeat("[", 5000)+strings.Repeat("]", 5000))); v.Tree != nil {
		t.Error("JSON of any depth gets a tree")
	}
}

func TestRead_KnowsSecrets(t *testing.T) {
	secret := pb.Object("v1", "Secret", named1, pb.Entry(2, "password", "hunter2"))
	for _, c := range []struct {
		key, value string
		want       bool
	}{
		{"/registry/secrets/default/db", "anything", true},
		{"copy", secret, true},
		{"cut", secret[:len(secret)-1], true},
		{"cbor", "\xd9\xd9\xf7\xa0", true},
		{"json", `{"kind": "Secret"}`, true},
		{"cut json", `{"kind": "Secret", "data": {"a`, true},
		{"yaml", "kind: Secret\ndata:\n  a: b", true},
		{"yaml in quotes", "kind: 'Secret'", true},
		{"in a list", `{"items": [{"kind": "Secret", "stringData": {"a": "b"}}]}`, true},
		{"a reference", `{"ref": {"kind": "Secret", "name": "db"}}`, false},
		{"/registry/secrets/default/db", "k8s:enc:kms:v2:x", false},
		{"/registry/pods/default/secrets", pb.Object("v1", "Pod", named1), false},
	} {
		if got := Read([]byte(c.key), []byte(c.value)).Secret; got != c.want {
			t.Errorf("%s, %q: secret is %v", c.key, c.value, got)
		}
	}
}

func TestChanges(t *testing.T) {
	for _, c := range []struct{ before, after, want string }{
		{`{"a": 1, "b": [2]}`, `{"b":[2],"a":1}`, ``},
		{`{"a": 9007199254740993}`, `{"a": 9007199254740992}`, `a 9007199254740993 9007199254740992;`},
		{`{"a": {"b": 1}}`, `{"a": {"c.d\n": null}}`, `a.b 1 {};a["c.d\n"] {} <nil>;`},
		{`{"a": 1}`, `{"a": {"b": 1}}`, `a 1 {};a.b {} 1;`},
		{`{"a": {}}`, `{"a": []}`, `a map[] [];`},
		{`[1, 2, 3]`, `[1, 9, 2, 3]`, `[1] {} 9;`},
		{`[{"name": "b", "x": 1}]`, `[{"name": "a"}, {"name": "b", "x": 2}]`, `[name=a].name {} a;[name=b].x 1 2;`},
		{`[{"name": "a"}, {"name": "b"}]`, `[{"name": "b"}, {"name": "a"}]`, `[0].name a b;[1].name b a;`},
		{`[{"name": "a", "x": 1}, {"name": "a"}]`, `[{"name": "a"}, {"name": "a"}]`, `[0].x 1 {};`},
	} {
		got := ""
		for change := range Changes(parse([]byte(c.before)), parse([]byte(c.after))) {
			got += fmt.Sprintf("%v %v %v;", change.Path, change.Before, change.After)
		}
		if got != c.want {
			t.Errorf("from %s to %s: %s, want %s", c.before, c.after, got, c.want)
		}
	}
}

func TestManagers(t *testing.T) {
	with := func(entries string) Value {
		return Read(nil, []byte(`{"metadata": {"managedFields": [`+entries+`]}}`))
	}
	before := with(`{"manager": "a", "time": "1", "fieldsV1": {"f:x": {}}}, {"manager": "b", "time": "1"}`)
	after := with(`{"manager": "a", "time": "1"}, {"manager": "b", "time": "2"}, {"manager": "c"}`)
	if got := Managers(before, after); !slices.Equal(got, []string{"b", "c"}) {
		t.Errorf("the managers are %q", got)
	}
}

// Any bytes are decoded to valid JSON or to a note, and two trees differ only if they have changes.
func FuzzRead(f *testing.F) {
	for _, c := range samples {
		f.Add([]byte(c.value), []byte(c.want))
	}
	f.Add([]byte(`[{"name":"a"},{"name":"b","x":[1]}]`), []byte(`[{"name":"b","x":{}},{"name":"c"}]`))
	f.Add([]byte(pb.Object("v1", "Pod", pb.Field(1, pb.Field(17, pb.Field(7, pb.Field(1, `{"a":1}`)))),
		pb.Field(2, pb.Field(2, pb.Field(10, pb.Field(1, pb.Field(2, pb.Field(2, pb.Int(2, 80))))))))), []byte("{}"))
	f.Fuzz(func(t *testing.T, a, b []byte) {
		if s, ok := Kubernetes(a); ok && (s.Note == "") != json.Valid(s.JSON) {
			t.Fatalf("the note %q with the JSON %s", s.Note, s.JSON)
		}
		before, after := Read(nil, a), Read(nil, b)
		Managers(before, after)
		changes := 0
		for c := range Changes(before.Tree, after.Tree) {
			if changes++; strings.ContainsFunc(c.Path.String(), func(r rune) bool { return r < ' ' }) {
				t.Fatalf("the path %q can't be printed", c.Path)
			}
		}
		x, _ := json.Marshal(before.Tree)
		y, _ := json.Marshal(after.Tree)
		if slices.Equal(x, y) != (changes == 0) {
			t.Fatalf("%d changes from %s to %s", changes, x, y)
		}
	})
}
