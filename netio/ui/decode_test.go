package ui

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/decode"
	k8s "github.com/detcd/detcd/internal/decode/decodetest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

func post(h http.Handler, body io.Reader) string {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest("POST", Path+decodeName, body))
	return fmt.Sprint(w.Code, " ", w.Body)
}

func TestDecode_Answers(t *testing.T) {
	for value, want := range map[string]string{
		k8s.Object("v1", "Secret"): `200 {"object":{"apiVersion":"v1","kind":"Secret"},"secret":true}`,
		"k8s:enc:kms:v2:":          `200 {"note":"encrypted by Kubernetes with kms"}`,
		"text":                     "400 not a Kubernetes value",
	} {
		if got := post(Handler(), strings.NewReader(value)); got != want+"\n" {
			t.Errorf("%q: %s, want %s", value, got, want)
		}
	}
	if got := ask("GET", Path+decodeName).Code; got != http.StatusMethodNotAllowed {
		t.Errorf("GET: %d", got)
	}
}

func TestDecode_ReadsNoMoreThanItDecodes(t *testing.T) {
	body := strings.NewReader("k8s\x00" + strings.Repeat("x", 2*decode.MaxBytes))
	if got := post(Handler(), body); !strings.Contains(got, "too large") || body.Len() < decode.MaxBytes {
		t.Errorf("it has left %d bytes unread, and says %s", body.Len(), got)
	}
}

func TestDecode_TakesFewValuesAtATime(t *testing.T) {
	d := newDecoder()
	d.timeout = time.Millisecond
	for range maxConcurrentDecodes {
		d.permits <- struct{}{}
	}
	body := strings.NewReader("k8s:enc:")
	if got := post(d, body); !strings.HasPrefix(got, "503 ") || body.Len() == 0 {
		t.Errorf("without a free place it has left %d bytes unread, and says %s", body.Len(), got)
	}
	<-d.permits
	d.timeout = time.Minute
	if got := post(d, body); !strings.HasPrefix(got, "200 ") {
		t.Errorf("with a free place it says %s", got)
	}
}

func TestDecode_AClientThatStallsLosesItsSlot(t *testing.T) {
	d := newDecoder()
	d.timeout = 100 * time.Millisecond
	server := httptest.NewServer(d)
	defer server.Close()
	conn, err := net.Dial("tcp", server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 100\r\n\r\nk8s")
	_ = conn.SetReadDeadline(time.Now().Add(suite.Timeout()))
	if _, err := io.ReadAll(conn); err != nil || len(d.permits) > 0 {
		t.Errorf("%d places are taken; the connection: %v", len(d.permits), err)
	}
}
