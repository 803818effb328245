package server

import (
	"context"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// firstStartLog is what a new member with the page has logged when its format version is raised.
func firstStartLog(t *testing.T, logFormat string) string {
	t.Helper()
	dir := t.TempDir()
	path := filepath.Join(dir, "log")
	log, _, err := logging.New(logging.Config{Format: logFormat, Outputs: []string{path}})
	if err != nil {
		t.Fatal(err)
	}
	c := DefaultConfig()
	c.DataDir, c.Logger, c.UI = filepath.Join(dir, "data"), log, true
	c.ListenClientURLs = []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	c.ListenPeerURLs = c.ListenClientURLs
	s, err := Start(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close(context.Background()) })
	select {
	case <-s.Ready():
	case <-time.After(time.Minute):
		t.Fatal("the member does not get ready")
	}
	s.await(func(v *statemachine.View) bool { return v.Format() > format.Oldest })
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestFirstStart_TellsAPersonOfThePage_AndEndsReady(t *testing.T) {
	shown := firstStartLog(t, logging.Person)
	lines := strings.Split(strings.TrimSpace(shown), "\n")
	if !strings.Contains(lines[len(lines)-1], "ready to serve client requests") ||
		strings.Contains(shown, "format version") {
		t.Errorf("a person is shown:\n%s", shown)
	}
	page, err := http.Get(regexp.MustCompile(`http://\S+/ui/`).FindString(shown))
	if err != nil {
		t.Fatalf("%v; a person is shown:\n%s", err, shown)
	}
	if page.Body.Close(); page.StatusCode != http.StatusOK {
		t.Errorf("the address in the log answers %s", page.Status)
	}
	if logged := firstStartLog(t, "json"); !strings.Contains(logged, "format version was raised") {
		t.Errorf("a program gets:\n%s", logged)
	}
}
