package play

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/detcd/detcd/cmd/detcd-playground/console"
	"github.com/detcd/detcd/cmd/detcd-playground/shell"
	"github.com/detcd/detcd/sim/film"
	"github.com/detcd/detcd/sim/stage"
)

// narrator runs a scene at the terminal "story". A scene waits for what it tells of, so its
// sentences are true of the run. Its commands:
//
//	say TEXT, remark TEXT, end TEXT   a sentence at which the page stops, does not, or the last one
//	as CLIENT COMMAND                 shows a client's command, and runs it
//	await KIND [CLASS [WHO]]          waits for an event of the film, and prints whose it is
//	leader, follower [N]              wait for a leader, and print it, or another member
//	now                               prints the time in milliseconds
type narrator struct {
	stage    *stage.Stage
	terminal *shell.Terminal
	echo     io.Writer
	ended    bool
}

// storyVariable is set for all that a scene runs.
const storyVariable = "STORY"

func (r *Run) narrate(scene *Scene) {
	screen := r.screen("story")
	n := &narrator{stage: r.stage, echo: screen.Echo}
	screen.Echo = io.Discard
	n.terminal = r.system.Open(screen, map[string]string{console.ClientVariable: "operator", storyVariable: scene.Name})
	commands := r.system.Commands
	maps.Copy(commands, map[string]shell.Command{
		"say": n.say("stop"), "remark": n.say("remark"), "end": n.say("end"),
		"as": n.as, "await": n.await, "leader": n.leader, "follower": n.follower, "now": n.now,
		"fault": n.endedBy(commands["fault"]), "mend": n.endedBy(commands["mend"]),
	})
	n.terminal.Type("{\n" + scene.script + "}")
}

// endedBy has the story end when somebody else runs a command: what it would say may no longer be
// so.
func (n *narrator) endedBy(command shell.Command) shell.Command {
	return func(p *shell.Process, args []string) error {
		if !n.ended && p.Variable(storyVariable) == "" {
			n.terminal.Type("^C")
			n.record("end", "You have taken over.")
		}
		return command(p, args)
	}
}

func (n *narrator) record(class, text string) {
	n.ended = n.ended || class == "end"
	n.stage.Record(film.Event{Kind: film.Say, Class: class, Text: text})
}

// say lets a moment pass, so that the page does not show at the sentence what comes after it.
func (n *narrator) say(class string) shell.Command {
	return func(p *shell.Process, words []string) error {
		n.record(class, strings.Join(words, " "))
		p.Sleep(10 * time.Microsecond)
		return nil
	}
}

func (n *narrator) as(p *shell.Process, args []string) error {
	if len(args) < 2 {
		return errors.New("usage: as CLIENT COMMAND")
	}
	fmt.Fprintf(n.echo, "%s$ %s\n", args[0], strings.Join(args[1:], " "))
	return p.With(console.ClientVariable, args[0]).Run(args[1:]...)
}

func (n *narrator) await(p *shell.Process, args []string) error {
	if len(args) < 1 || len(args) > 3 {
		return errors.New("usage: await KIND [CLASS [WHO]]")
	}
	var who string
	p.Wait(func(done func()) {
		n.stage.Await(func(e *film.Event) bool {
			who = e.Who
			return slices.Equal(args, []string{string(e.Kind), e.Class, e.Who}[:len(args)])
		}, done)
	})
	_, err := fmt.Fprintln(p.Stdout, who)
	return err
}

func (n *narrator) awaitLeader(p *shell.Process) string {
	for n.stage.Leader() == "" {
		p.Sleep(10 * time.Millisecond)
	}
	return n.stage.Leader()
}

func (n *narrator) leader(p *shell.Process, _ []string) error {
	_, err := fmt.Fprintln(p.Stdout, n.awaitLeader(p))
	return err
}

func (n *narrator) follower(p *shell.Process, args []string) error {
	leader := n.awaitLeader(p)
	others := slices.DeleteFunc(n.stage.Members(), func(m string) bool { return m == leader })
	which, err := strconv.Atoi(append(args, "1")[0])
	if err != nil || which < 1 || which > len(others) {
		return fmt.Errorf("usage: follower [N]; there are %d", len(others))
	}
	_, err = fmt.Fprintln(p.Stdout, others[which-1])
	return err
}

func (n *narrator) now(p *shell.Process, _ []string) error {
	_, err := fmt.Fprintln(p.Stdout, n.stage.Now().Milliseconds())
	return err
}
