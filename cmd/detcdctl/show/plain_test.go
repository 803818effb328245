package show

import (
	"encoding/base64"
	"strings"
	"testing"
	"unicode"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Whoever may write a key, or name a user, can't forge what these answers say: no line comes from
// such a text, and nothing moves the cursor.
func TestNobodysTextForgesALine(t *testing.T) {
	const forged = "app/b\r+ app/zz\n999 DELETE app/a\n- app/fake\x1b]0;title\x07\u202e\xff"
	kv := func(value string) *mvccpb.KeyValue {
		return &mvccpb.KeyValue{Key: []byte(forged), Value: []byte(value)}
	}
	can := Can{User: forged, Permission: "read", Keys: Keys{Key: []byte(forged)}, Grants: []Grant{{forged, Keys{Key: []byte(forged)}}}, OtherRoles: []string{forged}}
	yes := can
	yes.Allowed, yes.OtherRoles = true, nil
	for name, c := range map[string]struct {
		answer Printable
		lines  int // of the simple form
	}{
		"restore": {Restore(&RestorePlan{
			Changes: []Change{{Now: kv(forged)}, {Then: kv(forged)}, {Now: kv("1"), Then: kv(forged)}}, LeaseEnded: []*mvccpb.KeyValue{kv(forged)},
		}, false, View{}), 9},
		"history":  {History(&pb.WatchResponse{Events: []*mvccpb.Event{{Kv: kv(forged)}, {Kv: kv(forged)}}}, true, View{}), 4},
		"role can": {RoleCan(can), 3},
		"role may": {RoleCan(yes), 2},
	} {
		for _, format := range []string{"simple", "table", "fields", "json"} {
			if format == "table" && c.answer.table == nil {
				continue
			}
			got := shown(t, c.answer, Options{Format: format})
			if n := strings.Count(got, "\n"); format == "simple" && n != c.lines {
				t.Errorf("%s has %d lines, want %d:\n%s", name, n, c.lines, got)
			}
			if at := strings.IndexFunc(got, func(r rune) bool { return format != "json" && r != '\n' && r != '\t' && !unicode.IsPrint(r) }); at >= 0 {
				t.Errorf("%s, %s: %q gets through", name, format, got[at:min(len(got), at+10)])
			}
			for line := range strings.Lines(got) {
				if strings.HasPrefix(line, "999 ") || strings.HasPrefix(line, "- app/fake") || strings.HasPrefix(line, "+ app/zz") {
					t.Errorf("%s, %s: a line is forged: %s", name, format, line)
				}
			}
			if whole := base64.StdEncoding.EncodeToString([]byte(forged)); format == "json" && !strings.Contains(got, whole) {
				t.Errorf("%s: the key is not in the JSON as it is: %s", name, got)
			}
		}
	}
}

func TestPlain(t *testing.T) {
	for text, want := range map[string]string{
		"": "", "app/a b": "app/a b", `{"a": "b\c"}`: `{"a": "b\c"}`, "größe/鍵": "größe/鍵", "a\nb": `"a\nb"`, "\x1b[2J": `"\x1b[2J"`, "a\xff": `"a\xff"`, "a\u202eb": `"a\u202eb"`,
	} {
		if got := Plain(text); got != want {
			t.Errorf("%q is shown as %s, want %s", text, got, want)
		}
	}
	if got := EscapeLines(
		"one\ntwo\t\x1b[2J\rthree\xff"); got != "one\ntwo\t\\x1b[2J\\rthree\\xff" {
		t.Errorf("an error is shown as %q", got)
	}
}
