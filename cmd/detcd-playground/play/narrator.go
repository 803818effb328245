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
	"github.com/detcd/detcd/sim/playground"
	"github.com/detcd/detcd/sim/playground/recording"
)

// narrator runs a scene on the terminal "story". It shows a caption only after checking its
// preconditions. Its commands, besides those of queries.go, are:
//
//	given COMMAND         a precondition of the next caption; if it fails, the scene ends
//	say, remark, end TEXT a caption that pauses playback, one that does not, and the last one
//	recall TEXT           like say, for real-world events; it needs no precondition
//	as CLIENT COMMAND     echoes a client's command, and runs it
//	leader, follower [N]  wait for a leader, and print it, or another member
//	now                   prints the time in milliseconds
type narrator struct {
	session  *playground.Session
	terminal *shell.Terminal
	echo     io.Writer
	// hasPrecondition is set if given has succeeded since the last caption.
	hasPrecondition bool
	ended           bool
}

// offScriptCaption ends a scene whose next caption is false, because another seed or the user has
// changed the run.
const offScriptCaption = "The run no longer matches the scene's script. Continue on your own."

// sceneVariable is set for every command that a scene runs.
const sceneVariable = "STORY"

func (r *Run) narrate(scene *Scene) {
	screen := r.screen("story")
	n := &narrator{session: r.session, echo: screen.Echo}
	screen.Echo = io.Discard
	n.terminal = r.system.Open(screen, map[string]string{console.ClientVariable: "operator", sceneVariable: scene.Name})
	commands := r.system.Commands
	maps.Copy(commands, map[string]shell.Command{
		"say": n.say("stop"), "remark": n.say("remark"), "end": n.say("end"),
		"given": n.given, "recall": n.recall,
		"as": n.as, "leader": n.leader, "follower": n.follower, "now": n.now,
		"await": n.await, "saw": n.happened(true), "never": n.happened(false), "count": n.count,
		"of": n.of, "broken": n.broken,
		"fault": n.interrupting(commands["fault"]), "mend": n.interrupting(commands["mend"]),
	})
	n.terminal.Type("{\n" + scene.Script + "}")
}

// interrupting wraps a command so that it ends the scene if the user runs it. Later captions might
// be false.
func (n *narrator) interrupting(command shell.Command) shell.Command {
	return func(p *shell.Process, args []string) error {
		if p.Variable(sceneVariable) == "" {
			n.interrupt("Scene stopped. You are in control.")
		}
		return command(p, args)
	}
}

// interrupt ends the scene early, unless it has ended.
func (n *narrator) interrupt(reason string) {
	if !n.ended {
		n.terminal.Type("^C")
		n.record("end", reason)
	}
}

func (n *narrator) record(class, text string) {
	n.ended = n.ended || class == "end"
	n.hasPrecondition = false
	n.session.Record(recording.Event{Kind: recording.Say, Class: class, Text: text})
}

// abandon ends the scene from its own script, and prints the reason.
func (n *narrator) abandon(p *shell.Process, reason string) error {
	fmt.Fprintln(p.Stderr, reason)
	n.interrupt(offScriptCaption)
	p.Sleep(0) // handles the interrupt, so that no further command runs
	return shell.Exit(1)
}

func (n *narrator) given(p *shell.Process, args []string) error {
	if len(args) == 0 {
		return errors.New("usage: given COMMAND")
	}
	if err := p.Run(args...); err != nil {
		return n.abandon(p, fmt.Sprintf("Precondition failed: %s (%v)", strings.Join(args, " "), err))
	}
	n.hasPrecondition = true
	return nil
}

func (n *narrator) say(class string) shell.Command {
	return func(p *shell.Process, words []string) error {
		if !n.hasPrecondition {
			return n.abandon(p, "Caption has no precondition: "+strings.Join(words, " "))
		}
		return n.showCaption(p, class, words)
	}
}

func (n *narrator) recall(p *shell.Process, words []string) error {
	return n.showCaption(p, "stop", words)
}

// showCaption records a caption and sleeps briefly, so that the page pauses before the next event.
func (n *narrator) showCaption(p *shell.Process, class string, words []string) error {
	n.record(class, strings.Join(words, " "))
	p.Sleep(10 * time.Microsecond)
	return nil
}

func (n *narrator) as(p *shell.Process, args []string) error {
	if len(args) < 2 {
		return errors.New("usage: as CLIENT COMMAND")
	}
	fmt.Fprintf(n.echo, "%s$ %s\n", args[0], strings.Join(args[1:], " "))
	return p.With(console.ClientVariable, args[0]).Run(args[1:]...)
}

func (n *narrator) awaitLeader(p *shell.Process) string {
	for n.session.Leader() == "" {
		p.Sleep(10 * time.Millisecond)
	}
	return n.session.Leader()
}

func (n *narrator) leader(p *shell.Process, _ []string) error {
	_, err := fmt.Fprintln(p.Stdout, n.awaitLeader(p))
	return err
}

func (n *narrator) follower(p *shell.Process, args []string) error {
	leader := n.awaitLeader(p)
	others := slices.DeleteFunc(n.session.Members(), func(m string) bool { return m == leader })
	nth, err := strconv.Atoi(append(args, "1")[0])
	if err != nil || nth < 1 || nth > len(others) {
		return fmt.Errorf("usage: follower [N]; there are %d", len(others))
	}
	_, err = fmt.Fprintln(p.Stdout, others[nth-1])
	return err
}

func (n *narrator) now(p *shell.Process, _ []string) error {
	_, err := fmt.Fprintln(p.Stdout, n.session.Now().Milliseconds())
	return err
}
