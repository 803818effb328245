package volume

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestMissingMount(t *testing.T) {
	root := resolve(t.TempDir())
	if err := os.Mkdir(filepath.Join(root, "disk"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("disk", filepath.Join(root, "link")); err != nil {
		t.Fatal(err)
	}
	const disk = "/dev/sdb ROOT/disk ext4 nofail 0 2\n"
	for name, c := range map[string]struct{ path, declared, mounted, want string }{
		"unmounted":            {"ROOT/disk", disk, "", "ROOT/disk"},
		"a missing directory":  {"ROOT/disk/a/b", disk, "/dev/sda ROOT ext4\n", "ROOT/disk"},
		"through a link":       {"ROOT/link/a", disk, "", "ROOT/disk"},
		"CRLF, tabs, a space":  {"ROOT/a b", "LABEL=x\tROOT/a\\040b/\txfs\r\n", "", "ROOT/a b"},
		"mounted":              {"ROOT/disk/a", disk, disk, ""},
		"declared as the link": {"ROOT/disk", "/dev/sdb ROOT/link ext4\n", disk, ""},
		"a volume below it":    {"ROOT/disk/a", disk, "/dev/sdc ROOT/disk/a ext4\n", ""},
		"a comment":            {"ROOT/disk", " #" + disk, "", ""},
		"a neighbour":          {"ROOT/disk2", disk, "", ""},
		"the root and swap":    {"ROOT/disk", "/dev/sda / ext4\n/swap none swap\n\n", "", ""},
	} {
		at := strings.NewReplacer("ROOT", root).Replace
		if got := missingMount(at(c.path), at(c.declared), at(c.mounted)); got != at(c.want) {
			t.Errorf("%s: got %q, want %q", name, got, at(c.want))
		}
	}
}
