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
	"detcd accepts etcd 3.7's flags, and `detcd --help` describes them all. As in etcd, each " +
	"has an environment variable: `--data-dir` is `ETCD_DATA_DIR`. A flag overrides its " +
	"variable. [Settings](install.md#settings) covers the configuration file and the formats " +
	"of durations and sizes.\n"

// differingFlags are the supported etcd flags that the page describes in full. A value is the
// heading in docs/differences.md that says more than the flag's help, if there is one.
var differingFlags = map[string]string{
	"wal-dir":                       "Startup",
	"snapshot-count":                "",
	"election-timeout":              "Replication and failover",
	"initial-election-tick-advance": "",
	"quota-backend-bytes":           "Quota and memory",
	"max-concurrent-streams":        "",
	"grpc-keepalive-min-time":       "",
	"feature-gates":                 "",
	"config-file":                   "Configuration and logging",
	"discovery-srv":                 "Startup",
	"strict-reconfig-check":         "Membership",
	"client-cert-auth":              "TLS",
	"client-crl-file":               "TLS",
	"peer-crl-file":                 "TLS",
	"cors":                          "HTTP and JSON",
	"auth-token":                    "Users and roles",
	"listen-metrics-urls":           "TLS",
	"log-format":                    "",
	"corrupt-check-time":            "",
	"force-new-cluster":             "Startup",
}

var (
	flagName = regexp.MustCompile(`--([a-z][a-z0-9-]*)`)
	pageName = regexp.MustCompile(`docs/([\w-]+\.md)`)
	quoted   = regexp.MustCompile(`\B'([^']+)'\B`)
	// literal matches flags, and words whose underscores Markdown could take for emphasis.
	literal = regexp.MustCompile(`--[\w=-]+|[\w/=]*_[\w/.-]*\w`)
)

// markdown formats a flag's description.
func markdown(help string) string {
	help = literal.ReplaceAllString(help, "`$0`")
	help = quoted.ReplaceAllString(help, "`$1`")
	help = pageName.ReplaceAllString(help, "[$1]($1)")
	return strings.ReplaceAll(help, "|", `\|`)
}

func referenceRow(s spec) string {
	def := ""
	if s.def != "" {
		def = "`" + s.def + "`"
	}
	help := markdown(s.description())
	if heading := differingFlags[s.name]; heading != "" {
		anchor := strings.ReplaceAll(strings.ToLower(heading), " ", "-")
		help += " See the [differences](differences.md#" + anchor + ")."
	}
	return fmt.Sprintf("| `--%s`<br>`%s` | %s | %s |\n", s.name, environmentName(s.name), def, help)
}

// nameLists groups flag names under labels, in the order of their first use.
type nameLists struct {
	labels []string
	names  map[string][]string
}

func (l *nameLists) add(label string, s spec) {
	if l.names == nil {
		l.names = map[string][]string{}
	}
	if l.names[label] == nil {
		l.labels = append(l.labels, label)
	}
	l.names[label] = append(l.names[label], "`--"+s.name+"`")
}

func (l *nameLists) table(labelHeader string) string {
	table := "| " + labelHeader + " | Flags |\n|---|---|\n"
	for _, label := range l.labels {
		table += "| " + label + " | " + strings.Join(l.names[label], ", ") + " |\n"
	}
	return table
}

func reference() string {
	const header = "| Flag and variable | Default | Description |\n|---|---|---|\n"
	var own, differing string
	var same, ignored nameLists
	for _, section := range flagSections() {
		for _, s := range section.flags {
			_, differs := differingFlags[s.name]
			switch {
			case s.isDetcdSpecific():
				own += referenceRow(s)
			case s.support != supported:
				ignored.add(markdown(s.description()), s)
			case differs:
				differing += referenceRow(s)
			default:
				same.add(section.title, s)
			}
		}
	}
	return referenceIntro +
		"\n## " + groupDetcd + "\n\n" + header + own +
		"\n## etcd flags that behave differently\n\n" + header + differing +
		"\n## etcd flags that work as in etcd\n\n" +
		"[Differences from etcd](differences.md) has minor exceptions. A deprecated alias, from " +
		"etcd 3.4 to 3.6, acts as the flag or feature gate that replaced it.\n\n" +
		same.table("Group") +
		"\n`--unsafe-no-fsync` is for tests only: a power loss or OS crash loses acknowledged " +
		"writes, and can corrupt the data.\n" +
		"\n## Accepted for compatibility\n\n" + ignored.table("Behavior")
}

func TestConfigurationReference_NamesEveryFlag(t *testing.T) {
	page := reference()
	for _, s := range flagTable {
		if !strings.Contains(page, "`--"+s.name+"`") {
			t.Errorf("the page lacks --%s", s.name)
		}
	}
	for name := range differingFlags {
		if !strings.Contains(page, "| `--"+name+"`<br>") {
			t.Errorf("differingFlags has --%s, which is not a supported flag", name)
		}
	}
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
