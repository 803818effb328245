package main

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// Every command has examples, and these name commands and flags that there are.
func TestHelp_HasExamplesThatAreRight(t *testing.T) {
	a := &app{name: "detcdctl"}
	root := a.rootCommand()
	seen := map[string]bool{}
	var look func(c *cobra.Command)
	look = func(c *cobra.Command) {
		for _, child := range c.Commands() {
			look(child)
		}
		path := strings.TrimPrefix(c.CommandPath(), "detcdctl ")
		if c.HasSubCommands() || slices.Contains([]string{"options", "version", "completion", "help"}, path) {
			return
		}
		seen[path] = true
		if c.Example == "" {
			t.Errorf("%s has no examples", path)
		}
		for line := range strings.Lines(c.Example) {
			line, _, _ = strings.Cut(line, "#")
			line, _, _ = strings.Cut(line, "<")
			found, args, err := root.Find(strings.Fields(line)[1:])
			if err == nil {
				err = found.ParseFlags(args)
			}
			if err != nil || found != c {
				t.Errorf("%s: %q is %s, error %v", path, line, found.CommandPath(), err)
			}
		}
	}
	look(root)
	for path := range examples {
		if !seen[path] {
			t.Errorf("there are examples for %q, which is no command", path)
		}
	}
}

func TestCompletion_OffersValues(t *testing.T) {
	for asked, want := range map[string]string{
		"get -w ":                               "simple json fields table protobuf",
		"endpoint status --write-out t":         "table",
		"get --order ":                          "ASCEND DESCEND",
		"check perf --load x":                   "xl",
		"role grant-permission writer re":       "read readwrite",
		"role grant-permission writer read a":   "",
		"completion z":                          "zsh",
		"member pro":                            "promote",
		"get --consistency ":                    "l s",
		"snapshot save ":                        "",
		"check datascale --load ":               "s m l xl",
		"role can app ":                         "read write",
		"role revoke-permission writer users/ ": "",
	} {
		var out, complaints bytes.Buffer
		words := strings.Split(asked, " ")
		root := (&app{name: "detcdctl"}).rootCommand()
		root.SetOut(&out)
		root.SetErr(&complaints)
		root.SetArgs(append([]string{"__complete"}, words...))
		if err := root.Execute(); err != nil {
			t.Errorf("%q: error %v, %s", asked, err, complaints.String())
		}
		var offered []string
		for line := range strings.Lines(out.String()) {
			// The shell's script leaves out what does not begin as the word that is being written.
			if word, _, _ := strings.Cut(strings.TrimSpace(line), "\t"); !strings.HasPrefix(word, ":") && strings.HasPrefix(word, words[len(words)-1]) {
				offered = append(offered, word)
			}
		}
		if got := strings.Join(offered, " "); got != want {
			t.Errorf("%q is completed with %q, want %q", asked, got, want)
		}
	}
}
