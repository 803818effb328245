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
	const mounted, rootFS = "2 1 8:16 / ROOT/disk rw\n", "1 0 8:0 / / rw\n"
	for name, c := range map[string]struct{ path, declared, mounted, want string }{
		"unmounted":            {"ROOT/disk", disk, "", "ROOT/disk"},
		"a missing directory":  {"ROOT/disk/a/b", disk, "2 1 8:1 / ROOT rw\n", "ROOT/disk"},
		"through a link":       {"ROOT/link/a", disk, "", "ROOT/disk"},
		"CRLF, tabs, a space":  {"ROOT/a b", "LABEL=x\tROOT/a\\040b/\txfs\r\n", "", "ROOT/a b"},
		"mounted":              {"ROOT/disk/a", disk, rootFS + mounted, ""},
		"a sandbox":            {"ROOT/disk", disk, rootFS + "3 1 8:0 ROOT/disk ROOT/disk rw\n", "ROOT/disk"},
		"mounted in a sandbox": {"ROOT/disk/a", disk, rootFS + mounted + "3 2 8:16 /a ROOT/disk/a rw\n", ""},
		"a bind mount":         {"ROOT/disk", disk, rootFS + "3 1 8:0 /srv/disk ROOT/disk rw\n", ""},
		"declared as the link": {"ROOT/disk", "/dev/sdb ROOT/link ext4\n", mounted, ""},
		"a volume below it":    {"ROOT/disk/a", disk, "3 1 8:32 / ROOT/disk/a rw\n", ""},
		"bound onto itself": {"ROOT/disk", "ROOT/disk ROOT/disk none bind,nodev\n",
			rootFS + "3 1 8:0 ROOT/disk ROOT/disk rw\n", ""},
		"a nested subvolume": {"ROOT/disk", "/dev/sda ROOT/disk btrfs subvol=/@ROOT/disk 0 0\n",
			"1 0 0:30 /@ / rw\n3 1 0:30 /@ROOT/disk ROOT/disk rw\n", ""},
		"an unmounted bind": {"ROOT/disk", "/ssd ROOT/disk none bind,nofail\n", rootFS, "ROOT/disk"},
		"an unmounted subvolume": {"ROOT/disk", "/dev/sdb ROOT/disk btrfs subvol=@etcd\n", rootFS,
			"ROOT/disk"},
		"a comment":         {"ROOT/disk", " #" + disk, "", ""},
		"a neighbour":       {"ROOT/disk2", disk, "", ""},
		"the root and swap": {"ROOT/disk", "/dev/sda / ext4\n/swap none swap\n\n", "", ""},
	} {
		at := strings.NewReplacer("ROOT", root).Replace
		if got := missingMount(at(c.path), at(c.declared), at(c.mounted)); got != at(c.want) {
			t.Errorf("%s: got %q, want %q", name, got, at(c.want))
		}
	}
}
