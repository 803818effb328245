package volume

import (
	"path/filepath"
	"testing"
)

func TestSeparate(t *testing.T) {
	dir := t.TempDir()
	for other, want := range map[string]bool{
		t.TempDir():                   false,
		filepath.Join(dir, "missing"): false,
		"/proc":                       true,
	} {
		if got := Separate(dir, other); got != want {
			t.Errorf("Separate(%s, %s) = %v, want %v", dir, other, got, want)
		}
	}
}
