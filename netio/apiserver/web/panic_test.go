package web

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func TestRecovering_APanicEndsOnlyItsRequest(t *testing.T) {
	core, logged := observer.New(zap.ErrorLevel)
	s := &Server{log: zap.New(core)}
	mux := http.NewServeMux()
	mux.HandleFunc("/bug", func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, "half an answer")
		panic("planted")
	})
	server := httptest.NewServer(s.withRecovery(mux))
	defer server.Close()

	if resp, err := server.Client().Get(server.URL + "/bug"); err == nil {
		resp.Body.Close()
		t.Errorf("the incomplete response arrived as %s", resp.Status)
	}
	if logged.FilterField(zap.String("panic", "planted")).Len() != 1 {
		t.Errorf("logged: %v", logged.All())
	}
	resp, err := server.Client().Get(server.URL + "/other")
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
}
