package disk

import (
	"os"
	"path/filepath"
	"testing"
)

func TestPlace_BelongsToOneDirectory(t *testing.T) {
	dir := t.TempDir()
	place := Place(dir)
	if err := os.WriteFile(filepath.Join(dir, "file"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if Place(dir) != place || Place(t.TempDir()) == place {
		t.Error("the place does not identify its directory")
	}
	missing := filepath.Join(dir, "missing")
	if first := Place(missing); Place(missing) == first {
		t.Error("an unknown place was recognized")
	}
}
