package main

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestAPI_TheLegacyListIsClosed(t *testing.T) {
	l := &lists{
		facts:   []string{"embed.Start func()", "node.Status type struct"},
		reasons: map[string]string{"node.Needed": "netio calls it", "node.Blank": ""},
	}
	for added, refused := range map[string]string{
		"embed.New func()":           "",
		"make:new target":            "",
		"node.Status.New field int":  "",
		"node.Needed func()":         "",
		"node.Needed#0.N field int":  "",
		"node.Planted func()":        "node.Planted",
		"node.StatusTwo type struct": "node.StatusTwo",
		"node.Blank func()":          "node.Blank",
		"node/new.Status func()":     "node/new.Status",
	} {
		err := l.checkClosed([]string{added}, 1)
		if (err == nil) != (refused == "") || !strings.Contains(fmt.Sprint(err), refused) {
			t.Errorf("%s: error %v, want %q refused", added, err, refused)
		}
	}
	l.facts = append(l.facts, "node.Planted func()")
	if l.checkClosed(nil, 1) == nil {
		t.Error("a name that was added by hand is accepted")
	}
}

func TestAPI_RecordingKeepsFactsAndReasons(t *testing.T) {
	want, err := readLists(".")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := want.write(dir); err != nil {
		t.Fatal(err)
	}
	if got, err := readLists(dir); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("the lists have changed; error %v", err)
	}
}

// legacyNotice is in the comment of each package of api-legacy.txt, where its reader sees it.
const legacyNotice = "This package is not meant for use outside detcd."

func TestAPI_LegacyPackagesSaySo(t *testing.T) {
	l, err := readLists(".")
	if err != nil {
		t.Fatal(err)
	}
	hasNotice := func(file string) bool {
		text, err := os.ReadFile(file)
		return err == nil && strings.Contains(string(text), legacyNotice)
	}
	checked := map[string]bool{}
	for _, fact := range l.facts {
		pkg, _, _ := strings.Cut(fact, ".")
		if checked[pkg] || forUsers.MatchString(fact) {
			continue
		}
		checked[pkg] = true
		files, _ := filepath.Glob("../../../" + pkg + "/*.go")
		if !slices.ContainsFunc(files, hasNotice) {
			t.Errorf("the comment of package %s must say: %s", pkg, legacyNotice)
		}
	}
}
