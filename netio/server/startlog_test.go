package server

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// firstStartLog is what a new member with the page has logged when its format version is raised.
func firstStartLog(t *testing.T, logFormat string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "log")
	log, _, err := logging.New(logging.Config{Format: logFormat, Outputs: []string{path}})
	if err != nil {
		t.Fatal(err)
	}
	c := loopback(t)
	c.Logger, c.UI = log, true
	s := start(t, c)
	s.instance().await(func(v *statemachine.View) bool { return v.Format() > format.Oldest })
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestFirstStart_TellsAPersonOfThePage_AndEndsReady(t *testing.T) {
	shown := firstStartLog(t, logging.TerminalFormat)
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
