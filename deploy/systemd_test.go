package deploy_test

import (
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Each variable in /etc/default/detcd, also those in remarks, is one that detcd has; together they make a member.
func TestSystemd_TheDefaultsAreSettingsOfDetcd(t *testing.T) {
	told := map[string]string{}
	for _, line := range strings.Split(read(t, "systemd/detcd.default"), "\n") {
		if m := regexp.MustCompile(`^#?([A-Z_]+)=(.*)$`).FindStringSubmatch(line); m != nil {
			told[m[1]] = m[2]
		} else if line != "" && !strings.HasPrefix(line, "# ") {
			t.Errorf("neither a setting nor a remark: %q", line)
		}
	}
	if len(told) < 15 {
		t.Fatalf("only %d settings were found", len(told))
	}
	checkMember(t, "systemd/detcd.default", serverFlags(t).settings(t, "systemd/detcd.default", nil, told))
}

// The unit stores data where its defaults say, and systemd knows all that it says.
func TestSystemd_TheUnitIsValid(t *testing.T) {
	unit := read(t, "systemd/detcd.service")
	set := map[string]string{}
	for line := range strings.Lines(unit) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok && !strings.HasPrefix(name, "#") {
			set[name] = value
		}
	}
	variable, dir, _ := strings.Cut(set["Environment"], "=")
	told := serverFlags(t).settings(t, "systemd/detcd.service", nil, map[string]string{variable: dir})
	if state := "/var/lib/" + set["StateDirectory"]; told["data-dir"] != state || set["WorkingDirectory"] != state {
		t.Errorf("the data is in %q, the member runs in %q, and may write to %q only", told["data-dir"], set["WorkingDirectory"], state)
	}
	if set["Type"] != "notify" || set["ExecStart"] != "/usr/bin/detcd $DAEMON_ARGS" || set["EnvironmentFile"] != "-/etc/default/detcd" {
		t.Errorf("Type=%s, ExecStart=%s, EnvironmentFile=%s", set["Type"], set["ExecStart"], set["EnvironmentFile"])
	}
	verifyUnits(t, "detcd.service")
}

func TestSystemd_TheDrillIsValidAndPackaged(t *testing.T) {
	for _, kind := range []string{"service", "timer", "default"} {
		if !strings.Contains(read(t, "release/nfpm.yaml"), "../systemd/detcd-drill."+kind) {
			t.Errorf("the packages lack detcd-drill.%s", kind)
		}
	}
	verifyUnits(t, "detcd-drill.service", "detcd-drill.timer")
}

func verifyUnits(t *testing.T, names ...string) {
	t.Helper()
	analyze, err := exec.LookPath("systemd-analyze")
	if err != nil {
		t.Skip("needs systemd-analyze")
	}
	// It looks for the program and the user, which exist only once the package is installed.
	installed := strings.NewReplacer("/usr/bin/detcdutl", "/bin/true", "/usr/bin/detcd", "/bin/true",
		"=detcd\n", "=root\n")
	dir := t.TempDir()
	args := []string{"verify", "--man=no", "--recursive-errors=no"}
	for _, name := range names {
		copied := filepath.Join(dir, name)
		unit := installed.Replace(read(t, "systemd/"+name))
		if err := os.WriteFile(copied, []byte(unit), 0o644); err != nil {
			t.Fatal(err)
		}
		args = append(args, copied)
	}
	said, err := exec.Command(analyze, args...).CombinedOutput()
	for line := range strings.Lines(string(said)) {
		if strings.Contains(line, "detcd") { // and not of the other units of this machine
			t.Error(line)
		}
	}
	if err != nil {
		t.Errorf("systemd-analyze verify: %v\n%s", err, said)
	}
}

func read(t testing.TB, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// ProtectSystem=strict makes every directory read-only that the unit does not list.
func TestUnit_AllowsTheDocumentedDirectories(t *testing.T) {
	unit := read(t, "systemd/detcd.service")
	page := read(t, "../docs/backup-restore.md") + read(t, "../docs/object-storage.md")
	paths := regexp.MustCompile(`(?:file://|--wal-dir[ =])(/[a-z/]+)`)
	examples := paths.FindAllStringSubmatch(page, -1)
	if len(examples) == 0 {
		t.Fatal("the page has no example of a directory")
	}
	listed := func(dir string) bool { return strings.Contains(unit, "\nReadWritePaths=-"+dir+"\n") }
	for _, example := range examples {
		if !listed(example[1]) && !listed(path.Dir(example[1])) {
			t.Errorf("the service can't write to %s", example[1])
		}
	}
}
