package bitnami

import (
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/server"
)

// The server bootstraps in these directories, so Begin must not take them for data.
func TestBegin_EmptySubdirectoriesAreNoData(t *testing.T) {
	// A founder that is killed during its restore leaves exchange/.
	for _, dir := range []string{"", "wal", "lost+found", "exchange/snapshot"} {
		c := config.Member{DataDir: t.TempDir(), Logger: zap.NewNop()}
		check(t, os.MkdirAll(filepath.Join(c.DataDir, "member", dir), 0o700))
		e := &Environment{initSnapshot: filepath.Join(t.TempDir(), "missing.db")}
		var options server.Options
		check(t, e.Begin(t.Context(), &c, &options))
		if options.Recovery == nil {
			t.Errorf("member/%s: the snapshot is ignored", dir)
		}
	}
}
