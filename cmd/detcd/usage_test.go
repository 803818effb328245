package main

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

const regenerate = "go test ./cmd/detcd -run TestConfigurationReference -rewrite"

const referenceIntro = "# Configuration\n\n" +
	"<!-- Generated from cmd/detcd/table.go. Do not edit; run: " + regenerate + " -->\n\n" +
	"These are the flags of `detcd --help`. A flag overrides its environment variable. " +
	"[Settings](install.md#settings) covers the configuration file and the formats of " +
	"durations and sizes.\n"

var (
	flagName = regexp.MustCompile(`--([a-z][a-z0-9-]*)`)
	pageName = regexp.MustCompile(`docs/([\w-]+\.md)`)
	quoted   = regexp.MustCompile(`\B'([^']+)'\B`)
	// literal matches flags, and words whose underscores Markdown could take for emphasis.
	literal = regexp.MustCompile(`--[\w=-]+|[\w/=]*_[\w/.-]*\w`)
)

func reference() string {
	var page strings.Builder
	page.WriteString(referenceIntro)
	for _, section := range flagSections() {
		fmt.Fprintf(&page, "\n## %s\n\n", section.title)
		page.WriteString("| Flag and variable | Default | Description |\n|---|---|---|\n")
		for _, s := range section.flags {
			names := "`--" + s.name + "`"
			if s.name != "version" { // ETCD_VERSION is not read
				names += "<br>`" + environmentName(s.name) + "`"
			}
			def := ""
			if s.def != "" {
				def = "`" + s.def + "`"
			}
			help := literal.ReplaceAllString(s.description(), "`$0`")
			help = quoted.ReplaceAllString(help, "`$1`")
			help = pageName.ReplaceAllString(help, "[$1]($1)")
			help = strings.ReplaceAll(help, "|", `\|`)
			fmt.Fprintf(&page, "| %s | %s | %s |\n", names, def, help)
		}
	}
	return page.String()
}

func TestConfigurationReference(t *testing.T) {
	const path = "../../docs/configuration.md"
	if *rewrite {
		if err := os.WriteFile(path, []byte(reference()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if string(page) != reference() {
		t.Errorf("docs/configuration.md is stale; run: %s", regenerate)
	}
}

func TestHelp_ListsEveryFlagWithOwnFlagsFirst(t *testing.T) {
	var out strings.Builder
	printFlags(&out)
	help := out.String()
	top, _, _ := strings.Cut(help, "\n"+groupMember+":\n")
	words := strings.Join(strings.Fields(help), " ")
	for _, s := range flagTable {
		entry := fmt.Sprintf("--%s '%s'", s.name, s.def)
		if n := strings.Count(words, entry+" "+s.description()); n != 1 {
			t.Errorf("--%s is described %d times", s.name, n)
		}
		if strings.Contains(top, entry) != s.isDetcdSpecific() {
			t.Errorf("--%s is in the wrong section", s.name)
		}
	}
	known := newOptions()
	for _, m := range flagName.FindAllStringSubmatch(help, -1) {
		if known[m[1]] == nil {
			t.Errorf("the help refers to the unknown flag %s", m[0])
		}
	}
}
