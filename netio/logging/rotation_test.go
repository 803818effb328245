package logging

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

func TestNew_RotatesTheFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "log")
	log, _, err := New(Config{Outputs: []string{path}, Rotation: `{"maxsize": 1, "maxbackups": 1}`})
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		log.Info(strings.Repeat("x", 600<<10)) // of which one fits into a MiB
	}
	files, err := os.ReadDir(dir)
	if err != nil || len(files) < 2 {
		t.Fatalf("files %v, error %v", files, err)
	}
	if text, err := os.ReadFile(path); err != nil || strings.Count(string(text), "\n") != 1 {
		t.Errorf("%d lines in the newest file, error %v", strings.Count(string(text), "\n"), err)
	}
	for _, c := range []Config{
		{Rotation: "{}"},
		{Rotation: "{}", Outputs: []string{"stderr"}},
		{Rotation: "{}", Outputs: []string{path, path + "2"}},
		{Rotation: "{", Outputs: []string{path}},
	} {
		if _, _, err := New(c); err == nil {
			t.Errorf("%+v is taken", c)
		}
	}
}

func TestNew_CreatesPrivateFiles(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows has no file modes")
	}
	for _, c := range []struct{ scheme, rotation string }{{}, {"file://", ""}, {"", "{}"}} {
		path := filepath.Join(t.TempDir(), "log")
		log, _, err := New(Config{Outputs: []string{c.scheme + path}, Rotation: c.rotation})
		if err != nil {
			t.Fatal(err)
		}
		log.Info("a line")
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 || info.Size() == 0 {
			t.Errorf("%+v: got %+v, %v", c, info, err)
		}
	}
}
