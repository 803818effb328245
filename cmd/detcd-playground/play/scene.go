package play

import (
	"embed"
	"fmt"
	"io/fs"
	"strings"
	"sync"
)

//go:embed scenes
var sceneFiles embed.FS

// Opening is the scene that the page begins with.
const Opening = "opening"

// With defaultSeed, m0 leads first.
const defaultSeed = "Seed 3"

// Scene is a shell script, scenes/NUMBER-NAME.sh, that controls a run and captions it (narrator.go
// lists the commands). Its header comments set these fields:
//
//	# title: An election
//	# set: Seed 7
type Scene struct {
	Name  string `json:"name"`
	Title string `json:"title"`
	// Group is "free", "lesson" or "outage".
	Group string `json:"group"`
	// Report is the URL of the public incident report that the scene reenacts.
	Report string `json:"report,omitempty"`
	// Protection is the safeguard that the scene shows. Without has the numbers of the mutants that
	// remove it.
	Protection string   `json:"protection,omitempty"`
	Without    []string `json:"without,omitempty"`

	// Script is the shell source.
	Script string `json:"-"`

	set []string // as plan.Plan.Set
}

// Scenes returns all scenes, in order.
var Scenes = sync.OnceValue(func() (all []*Scene) {
	paths, _ := fs.Glob(sceneFiles, "scenes/[0-9]*.sh") // the pattern is well-formed
	for _, path := range paths {
		_, name, _ := strings.Cut(strings.TrimSuffix(path, ".sh"), "-")
		all = append(all, readScene(name, readScript(path)))
	}
	return all
})

func readScript(path string) string {
	text, err := sceneFiles.ReadFile(path)
	if err != nil {
		panic("play: " + err.Error())
	}
	return string(text)
}

func readScene(name, text string) *Scene {
	s := &Scene{Name: name, Group: "lesson", set: []string{defaultSeed}, Script: readScript("scenes/common.sh") + text}
	for line := range strings.Lines(text) {
		switch field, value, _ := strings.Cut(strings.TrimSpace(line), ": "); field {
		case "# title":
			s.Title = value
		case "# group":
			s.Group = value
		case "# report":
			s.Report = value
		case "# protection":
			s.Protection = value
		case "# without":
			s.Without = strings.Fields(value)
		case "# set":
			s.set = append(s.set, value)
		}
	}
	return s
}

// SceneNamed finds a scene.
func SceneNamed(name string) (*Scene, error) {
	var names []string
	for _, s := range Scenes() {
		if s.Name == name {
			return s, nil
		}
		names = append(names, s.Name)
	}
	return nil, fmt.Errorf("unknown scene %q: use one of %v", name, names)
}
