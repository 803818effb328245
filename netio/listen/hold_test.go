package listen

import (
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestHold_FreesAbandonedLargeRequest(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		s := NewSplitter(l, nil, true, nil)
		defer s.Close()
		s.Hold(t.Context(), func(io.Reader, bool) bool { return false })
		limit := NewLimit(1, nil)
		limit.open.Add(1)
		client, server := net.Pipe()
		go s.dispatch(limit.track(server))
		go io.WriteString(client, "POST /v3/kv/put HTTP/1.1\r\n\r\n"+strings.Repeat(" ", maxHeldBytes))
		time.Sleep(30 * time.Second)
		if limit.Open() != 1 {
			t.Error("a waiting request was dropped")
		}
		client.Close()
		time.Sleep(time.Hour)
		if limit.Open() != 0 {
			t.Error("an abandoned request still counts against the connection limit")
		}
	})
}
