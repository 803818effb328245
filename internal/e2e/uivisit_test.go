package e2e

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

// uiStep is one thing that a user does in the web UI, and its result. The fields apply in order.
type uiStep struct {
	Key   string            // is opened
	Fill  map[string]string // the fields' new text, by their labels
	Click []string          // names of buttons, links, switches and tree items
	Shows []string          // texts that must appear
	Hides []string          // texts that must then be absent
}

// visitUI follows steps in a new browser, which presents certificate unless that is empty.
// DETCD_E2E_LOGS gets screenshots.
func visitUI(t *testing.T, url string, certificate tlstest.Pair, steps ...uiStep) {
	t.Helper()
	pictures := os.Getenv("DETCD_E2E_LOGS")
	if pictures != "" {
		pictures = filepath.Join(pictures, filepath.FromSlash(t.Name()))
	}
	visit, err := json.Marshal(map[string]any{
		"Browser": browserBinary(t), "URL": url,
		"Certificate": map[string]string{
			"CertFile": certificate.CertFile, "KeyFile": certificate.KeyFile,
		},
		"Steps": steps, "Pictures": pictures, "TimeoutMillis": suite.Timeout().Milliseconds(),
	})
	noError(t, err)
	node := exec.CommandContext(t.Context(), "node", "test/visit.mjs", string(visit))
	node.Dir = pageDir
	processtest.KillOnParentExit(node)
	if out, err := node.CombinedOutput(); err != nil {
		t.Fatalf("in the browser: %v\n%s", err, out)
	}
}

// editSteps open a key, and save a new value.
func editSteps(key, before, after string) []uiStep {
	return []uiStep{
		{Key: key, Shows: []string{before}},
		{Click: []string{"Allow writes", "Edit"}},
		{Fill: map[string]string{"New value": after}, Click: []string{"Review changes", "Save"},
			Shows: []string{"Key saved."}},
	}
}
