package sim

import (
	"crypto/rand"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/detcd/detcd/sim/scenario"
	"github.com/detcd/detcd/sim/setup"
)

// A wrong excuse hides bugs, so each must stand where people read it.
func TestExcuses_AreAllListed(t *testing.T) {
	defer func(was io.Reader) { rand.Reader = was }(rand.Reader)
	page, err := os.ReadFile("DESIGN.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range scenario.New(setup.Draw(1, nil), nil, false).Excuses {
		if !strings.Contains(string(page), "| "+e.Why+" |") {
			t.Errorf("DESIGN.md lacks the excuse %q", e.Why)
		}
	}
}
