package detcdtest_test

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const tutorialBug, tutorialFix = "<-ctx.Done()", "<-session.Done()"

// The tutorial runs as printed in a module that requires an old client, and does not change it.
func TestModule_Tutorial(t *testing.T) {
	if !*inModule {
		t.Skip("needs -module: make detcdtest-test")
	}
	page := string(must(os.ReadFile("../../docs/detcdtest.md")))
	blocks := regexp.MustCompile("(?s)```(?:go|sh)\n(.*?)```").FindAllStringSubmatch(page, 4)
	program, setup, test, command := blocks[0][1], blocks[1][1], blocks[2][1], blocks[3][1]
	if !strings.Contains(page, "Replace `"+tutorialBug+"` by `"+tutorialFix+"`") {
		t.Fatal("the page names another fix")
	}
	app := userModule{dir: t.TempDir(), env: append(os.Environ(), "GOWORK=off")}
	tests := userModule{dir: filepath.Join(app.dir, "etcdtest"), env: app.env}
	write := func(m userModule, name, text string) {
		must(0, os.WriteFile(filepath.Join(m.dir, name), []byte(text), 0o644))
	}
	wantClient := func(m userModule, version string) {
		got := m.must(t, "go", "list", "-m", "go.etcd.io/etcd/client/v3")
		if !strings.Contains(got, " v"+version) {
			t.Errorf("%s uses %s, want %s", m.dir, got, version)
		}
	}
	write(app, "go.mod", "module example.com/app\ngo 1.23.0\n")
	write(app, "register.go", program)
	app.must(t, "go", "get", "go.etcd.io/etcd/client/v3@v3.5.21", ".")
	before := app.files()

	app.must(t, "sh", "-ec", strings.Replace(setup, "PATH/TO/THE/CLONE", "'"+
		must(filepath.Abs("../.."))+"'", 1))
	write(tests, "register_test.go", test)
	output, passed := tests.run("sh", "-ec", command)
	t.Log(output)
	if passed || !strings.Contains(output, "the service is not registered") {
		t.Error("the bug is not caught")
	}
	if !maps.Equal(before, app.files()) {
		t.Error("the tutorial changed the application's module")
	}
	wantClient(app, "3.5.21")
	documented := regexp.MustCompile(`run against clientv3 ([\d.]+\d)`).FindStringSubmatch(page)
	wantClient(tests, documented[1])

	write(app, "register.go", strings.Replace(program, tutorialBug, tutorialFix, 1))
	tests.must(t, "go", "test")
}
