//go:build !js

package main

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/detcd/detcd/cmd/detcd-playground/play"
	"github.com/detcd/detcd/sim/playground/recording"
)

// storedRecording is a scene's stored recording. That of the opening scene is shown while the
// simulator loads. The others are of builds with known bugs, which the page does not have.
type storedRecording struct {
	// Sound is the hash of the scene's recording without mutants, and Patch has the mutants. If
	// either changes, the recording is stale.
	Sound string          `json:"sound"`
	Patch string          `json:"patch,omitempty"`
	Chunk recording.Chunk `json:"reel"`
}

// recordedScenes returns the scenes that have a recording.
func recordedScenes() []*play.Scene {
	return slices.DeleteFunc(slices.Clone(play.Scenes()), func(s *play.Scene) bool {
		return s.Name != play.Opening && len(s.Without) == 0
	})
}

func recordingPath(root string, s *play.Scene) string {
	return filepath.Join(root, "cmd", "detcd-playground", "recordings", s.Name+".json.gz")
}

func readRecording(root string, s *play.Scene) (r storedRecording, err error) {
	compressed, err := os.ReadFile(recordingPath(root, s))
	if err != nil {
		return r, err
	}
	text, err := gzip.NewReader(bytes.NewReader(compressed))
	if err == nil {
		err = json.NewDecoder(text).Decode(&r)
	}
	return r, err
}

func recordAll(root string) error {
	for _, s := range recordedScenes() {
		r, err := baselineRecording(root, s)
		if err == nil && r.Patch != "" {
			r.Chunk, err = recordMutated(root, s)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", s.Name, err)
		}
		var compressed bytes.Buffer
		w := gzip.NewWriter(&compressed)
		if err := errors.Join(json.NewEncoder(w).Encode(r), w.Close()); err != nil {
			return err
		}
		if err := os.WriteFile(recordingPath(root, s), compressed.Bytes(), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// replayArgs returns the arguments that print a scene's recording.
func replayArgs(s *play.Scene) []string {
	return []string{"replay", "-json", "-to-end", "scene=" + s.Name}
}

// baselineRecording returns a scene's recording with the recording of the unmodified code.
func baselineRecording(root string, s *play.Scene) (r storedRecording, err error) {
	for _, number := range s.Without {
		paths, _ := filepath.Glob(filepath.Join(root, "sim", "mutants", number+"-*.mutant"))
		if len(paths) != 1 {
			return r, fmt.Errorf("sim/mutants has %d mutants with the number %s", len(paths), number)
		}
		mutant, err := os.ReadFile(paths[0])
		if err != nil {
			return r, err
		}
		r.Patch += string(mutant[bytes.Index(mutant, []byte("\n@@"))+1:]) // without the header
	}
	var text bytes.Buffer
	if err := run(replayArgs(s), &text); err != nil {
		return r, err
	}
	r.Sound = fmt.Sprintf("%x", sha256.Sum256(text.Bytes()))
	err = json.Unmarshal(text.Bytes(), &r.Chunk)
	return r, err
}

// recordMutated records a scene with a build that has the scene's mutants.
func recordMutated(root string, s *play.Scene) (chunk recording.Chunk, err error) {
	dir, err := os.MkdirTemp("", "detcd-record-")
	if err != nil {
		return chunk, err
	}
	defer os.RemoveAll(dir)
	only := "-only=^(" + strings.Join(s.Without, "|") + ")-"
	overlay, err := goRun(root, "./sim/mutants", only, "-overlay="+dir)
	if err != nil {
		return chunk, err
	}
	args := []string{"-overlay=" + strings.TrimSpace(string(overlay)), "./cmd/detcd-playground"}
	text, err := goRun(root, append(args, replayArgs(s)...)...)
	if err != nil {
		return chunk, err
	}
	err = json.Unmarshal(text, &chunk)
	return chunk, err
}

// goRun returns the standard output of "go run".
func goRun(root string, args ...string) ([]byte, error) {
	cmd := exec.Command("go", append([]string{"run"}, args...)...)
	cmd.Dir = root
	cmd.Stderr = os.Stderr
	return cmd.Output()
}
