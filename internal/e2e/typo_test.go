package e2e

import (
	"errors"
	"os/exec"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// A backup script must not take a command that has done nothing for a success.
func TestTools_FailOnAMistakenSubcommand(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	for _, line := range []string{
		"detcdctl snapshot restore x.db", "detcdctl snapshot status x.db",
		"detcdctl snapshot backup x.db", "detcdctl member delete 1", "detcdctl auth enabled",
		"detcdctl user remove u", "detcdutl snapshot recover x.db", "detcdutl backup check x",
	} {
		words := strings.Fields(line)
		cmd := exec.Command(processtest.ThisBuild.Binary(t, words[0]), words[1:]...)
		cmd.Dir = t.TempDir()
		cmd.Env = []string{"ETCDCTL_ENDPOINTS=" + freeAddress(t)}
		out, err := cmd.CombinedOutput()
		if _, failed := errors.AsType[*exec.ExitError](err); !failed ||
			!strings.Contains(string(out), "unknown command") && !strings.Contains(string(out), "utl") {
			t.Errorf("%s ends with %v:\n%s", line, err, out)
		}
	}
}
