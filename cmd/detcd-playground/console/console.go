// Package console has the programs of the playground's shell: detcdctl with a simulated client,
// detcd and detcdutl for the simulated hosts, and fault injection commands.
//
// The real detcdctl's packages parse the arguments and print the responses.
//
// Concurrency: as in package shell.
package console

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/detcd/detcd/cmd/detcd-playground/shell"
	"github.com/detcd/detcd/sim/playground"
)

// ClientVariable names the client that makes a command's calls, and EndpointsVariable its
// endpoints.
const ClientVariable, EndpointsVariable = "CLIENT", "ETCDCTL_ENDPOINTS"

// console is the programs' shared state. Its maps are never ranged.
type console struct {
	session *playground.Session
	// aliases maps the addresses and directories passed to detcd to member names.
	aliases map[string]string
	// preferredEndpoint selects the endpoint that each client tries first.
	preferredEndpoint map[string]int
}

// Install adds the programs to a system. detcdctl's commands also work without its name.
func Install(system *shell.System, session *playground.Session) {
	c := &console{session: session, aliases: map[string]string{},
		preferredEndpoint: map[string]int{}}
	maps.Copy(system.Commands, map[string]shell.Command{
		"detcdctl": c.detcdctl, "etcdctl": c.detcdctl, "detcdutl": c.detcdutl, "etcdutl": c.detcdutl,
		"detcd": c.detcd, "rm": c.remove, "fault": c.fault, "mend": c.mend, "boot": c.boot, "help": help,
	})
	for _, name := range append(slices.Collect(maps.Keys(commands)), "compact") {
		first, _, _ := strings.Cut(name, " ")
		system.Commands[first] = func(p *shell.Process, args []string) error {
			return c.detcdctl(p, append([]string{first}, args...))
		}
	}
}

// helpText has short lines, as the page's console is narrow.
const helpText = `Client commands (the detcdctl prefix is optional):
  %s
  --help lists a command's flags.
  --endpoints=m1 selects a member.
Backup and restore:
  detcdutl snapshot status FILE
  detcdutl snapshot restore FILE --name MEMBER
Fault injection:
  fault KIND MEMBER, where KIND is one of:
  %s
  fault cut FROM TO  drop messages one way
  boot MEMBER        start a stopped member
  mend [MEMBER]      clear faults and restart
Shell:
  pipes, files, loops, functions, &, kill, wait,
  echo, printf, cat, grep, cut, seq, sleep
  Ctrl-C interrupts a command.
  Ctrl-D sends EOF.
`

func help(p *shell.Process, _ []string) error {
	names := slices.Sorted(maps.Keys(commands))
	_, err := fmt.Fprintf(p.Stdout, helpText, wrapList(names, 3),
		wrapList(playground.ManualFaults(), 5))
	return err
}

// wrapList formats names for helpText.
func wrapList(names []string, perLine int) string {
	var lines []string
	for chunk := range slices.Chunk(names, perLine) {
		lines = append(lines, strings.Join(chunk, ", "))
	}
	return strings.Join(lines, ",\n  ")
}

func (c *console) fault(_ *shell.Process, args []string) error {
	switch {
	case len(args) == 3 && args[0] == "cut":
		return c.session.Cut(args[1], args[2])
	case len(args) == 2 && args[0] != "cut":
		return c.session.Inject(args[0], args[1])
	}
	return fmt.Errorf("usage: fault %s MEMBER, or fault cut FROM TO", strings.Join(playground.ManualFaults(), "|"))
}

func (c *console) mend(_ *shell.Process, args []string) error {
	return c.session.Heal(strings.Join(args, " "))
}

func (c *console) boot(_ *shell.Process, args []string) error {
	if len(args) != 1 {
		return errors.New("usage: boot MEMBER")
	}
	return c.session.Start(args[0])
}
