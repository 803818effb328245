package apiserver

import (
	"io"
	"net/http"
	"testing"

	"github.com/detcd/detcd/netio/apiserver/apitest"
)

// Between two leaders a member is not ill: a read waits for the next one. It is once there has been
// none for an election timeout.
func TestHealth_WhileALeaderIsExpected(t *testing.T) {
	b := apitest.NewSingle()
	b.State.Leader, b.State.ExpectsLeader = 0, true
	address := listenAPIServer(t, b, nil)
	health := func() string {
		r, err := http.Get("http://" + address + "/health")
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = r.Body.Close() }()
		body, _ := io.ReadAll(r.Body)
		return string(body)
	}
	if got := health(); got != `{"health":"true","reason":""}` {
		t.Errorf("a leader is expected: %s", got)
	}
	b.InTurn(func() { b.State.ExpectsLeader = false })
	if got := health(); got != `{"health":"false","reason":"RAFT NO LEADER"}`+"\n" {
		t.Errorf("there has been none for an election timeout: %s", got)
	}
}
