package show

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

func TestPrinter_EscapesOnATerminalOnly(t *testing.T) {
	const name = "a\x1b]0;title\x07\u009b\nforged"
	kv := &mvccpb.KeyValue{Key: []byte(name), Value: []byte(name)}
	for command, answer := range map[string]Printable{
		"get":         Get(&pb.RangeResponse{Kvs: []*mvccpb.KeyValue{kv}}),
		"watch":       Watch(&pb.WatchResponse{Events: []*mvccpb.Event{{Kv: kv}}}),
		"user list":   UserList(&pb.AuthUserListResponse{Users: []string{name}}),
		"user get":    UserGet("u", &pb.AuthUserGetResponse{Roles: []string{name}}),
		"role list":   RoleList(&pb.AuthRoleListResponse{Roles: []string{name}}),
		"member list": MemberList(&pb.MemberListResponse{Members: []*pb.Member{{Name: name}}}),
	} {
		if got := shown(t, answer, Options{Format: "simple"}); !strings.Contains(got, name) {
			t.Errorf("%s gives a script %q", command, got)
		}
		for _, format := range []string{"simple", "json"} {
			got := shown(t, answer, Options{Format: format, Escape: true})
			if strings.ContainsAny(got, "\x1b\x07\u009b") || strings.Contains(got, "\nforged") {
				t.Errorf("%s, %s gives a terminal %q", command, format, got)
			}
		}
	}
	const text = "größe:\n\t鍵\u3000می\u200cرود"
	get := Get(&pb.RangeResponse{Kvs: []*mvccpb.KeyValue{{Key: []byte("k"), Value: []byte(text)}}})
	if got := shown(t, get, Options{Format: "simple", Escape: true}); got != "k\n"+text+"\n" {
		t.Errorf("ordinary text is shown as %q", got)
	}
}

func TestEscaped_JoinsASplitCharacter(t *testing.T) {
	var got strings.Builder
	_, err := io.Copy(Escaped(&got), iotest.OneByteReader(strings.NewReader("鍵\u009b\xe9\n")))
	if want := `鍵\u009b\xe9` + "\n"; got.String() != want {
		t.Errorf("got %q, %v; want %q", &got, err, want)
	}
}
