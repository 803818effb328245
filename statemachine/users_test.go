package statemachine

import (
	"bytes"
	"errors"
	"flag"
	"os"
	"slices"
	"testing"

	"github.com/detcd/detcd/statemachine/logentry"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// usersHash is the state hash of the state in testdata/snapshot-3.bin.
const usersHash = 0x4f1f01a516c0ff41

// A snapshot of format 3, the first one with users and roles, is read, says what everybody may do, and is written again byte for byte.
func TestSnapshot_FormatThreeStays(t *testing.T) {
	const file = "testdata/snapshot-3.bin"
	written := func(m *Machine) []byte {
		t.Helper()
		r := m.Publish().Snapshot()
		var data bytes.Buffer
		if _, err := r.WriteTo(&data); err != nil {
			t.Fatal(err)
		}
		if err := r.Close(); err != nil {
			t.Fatal(err)
		}
		return data.Bytes()
	}
	g := newGuarded(t)
	if flag.Lookup("rewrite").Value.String() == "true" {
		if err := os.WriteFile(file, written(g.m), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	m, err := Restore(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	if m.StateHash() != usersHash || g.m.StateHash() != usersHash {
		t.Errorf("state hash %#x, of the same entries applied now %#x; it was %#x", m.StateHash(), g.m.StateHash(), uint64(usersHash))
	}
	if !bytes.Equal(written(m), data) || !bytes.Equal(written(g.m), data) {
		t.Error("the same state is written otherwise now")
	}
	v := m.Publish()
	if on, revision := v.Auth(); !on || revision != g.m.auth.revision || !slices.Equal(v.Users(), []string{"alice", "root"}) || !slices.Equal(v.Roles(), []string{"some"}) {
		t.Errorf("authentication is on: %v, at revision %d; users %q, roles %q", on, revision, v.Users(), v.Roles())
	}
	a := v.Access(g.now("alice"))
	allowed(t, "her own key", a.Write([]byte("a1"), nil))
	forbidden(t, "another's key", a.Read([]byte("secret"), nil))
	if err := v.Access(logentry.Caller{}).Known(); !errors.Is(err, rpctypes.ErrGRPCUserEmpty) {
		t.Errorf("nobody: %v", err)
	}
}
