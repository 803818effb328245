//go:build !js

package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"mvdan.cc/sh/v3/syntax"

	"github.com/detcd/detcd/cmd/detcd-playground/play"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/sim/playground/recording"
)

const root = "../.."

func TestRecordings_AreOfThisCode(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	code, err := readCode(root)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range recordedScenes() {
		now, err := baselineRecording(root, s)
		if err != nil {
			t.Fatal(err)
		}
		kept, err := readRecording(root, s)
		if err != nil || kept.Sound != now.Sound || kept.Patch != now.Patch {
			t.Errorf("the code has outgrown the recording of %s (%v): run make playground-record", s.Name, err)
		}
		for _, e := range kept.Chunk.Events {
			for name := range strings.FieldsSeq(e.Code) {
				if code[name].Text == "" {
					t.Fatalf("the recording of %s names %s, whose source the page does not have", s.Name, name)
				}
			}
		}
	}
}

// A sentence is said only when its facts hold. So if each one is said, with the scene's protection
// or without it, all are true of what visitors see.
func TestScenes_SayEverySentence(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	for _, s := range play.Scenes() {
		sound, err := baselineRecording(root, s)
		if err != nil {
			t.Fatal(err)
		}
		text := recording.Transcript(sound.Chunk)
		if slices.Contains(recordedScenes(), s) {
			kept, err := readRecording(root, s)
			if err != nil {
				t.Fatal(err)
			}
			text += "Recorded:\n" + recording.Transcript(kept.Chunk)
		}
		for _, sentence := range sentencesOf(t, s) {
			if !sentence.MatchString(text) {
				t.Errorf("%s never says %s. Fix the scene, or try another seed:\n%s",
					s.Name, sentence, text)
				break
			}
		}
	}
}

// sentencesOf returns a pattern for each sentence of a scene, as a transcript has it.
func sentencesOf(t *testing.T, s *play.Scene) (all []*regexp.Regexp) {
	t.Helper()
	script, err := syntax.NewParser().Parse(strings.NewReader(s.Script), s.Name)
	if err != nil {
		t.Fatal(err)
	}
	syntax.Walk(script, func(n syntax.Node) bool {
		call, is := n.(*syntax.CallExpr)
		speaks := []string{"say", "remark", "end", "recall"}
		if !is || len(call.Args) == 0 || !slices.Contains(speaks, call.Args[0].Lit()) {
			return true
		}
		pattern := ""
		for _, part := range call.Args[1].Parts[0].(*syntax.DblQuoted).Parts {
			if plain, is := part.(*syntax.Lit); is {
				pattern += regexp.QuoteMeta(strings.ReplaceAll(plain.Value, `\"`, `"`))
			} else {
				pattern += `\w+`
			}
		}
		all = append(all, regexp.MustCompile("(?m)^## "+pattern+"$"))
		return true
	})
	if len(all) == 0 {
		t.Fatalf("%s has no sentence", s.Name)
	}
	return all
}
