package plan

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Audit records how a run follows a plan, so that no word of it is ignored silently. The words of
// a fault are known only from the choices that it makes, and members may be added at any time, so
// Read cannot check them. The methods that record do nothing on a nil *Audit.
type Audit struct {
	plan *Plan
	uses map[*Event]*use // never iterated
}

// use is what a run has made of one event.
type use struct {
	// members is how many there have been up to the event, or 0 if the run has not reached it.
	members  int
	injected bool
	// due is set for a request whose time has come.
	due bool
	// asked are the choices that the fault has made. Other words of its line exclude the excluded.
	asked, excluded []string
}

// NewAudit returns an empty audit of a run of p.
func NewAudit(p *Plan) *Audit { return &Audit{plan: p, uses: map[*Event]*use{}} }

func (a *Audit) of(e *Event) *use {
	if a == nil {
		return new(use)
	}
	if a.uses[e] == nil {
		a.uses[e] = new(use)
	}
	return a.uses[e]
}

// Reached records that the run has come to an event, after it has had so many members.
func (a *Audit) Reached(e *Event, members int) { a.of(e).members = members }

// Due records that a request's time has come. Reached follows once its client sends it.
func (a *Audit) Due(e *Event) { a.of(e).due = true }

// Injected records that a fault has found its target.
func (a *Audit) Injected(e *Event) { a.of(e).injected = true }

// Asked records a choice of a fault. It does not apply if another choice has made it irrelevant.
func (a *Audit) Asked(e *Event, name string, applies bool) {
	if u := a.of(e); applies {
		u.asked = append(u.asked, name)
	} else {
		u.excluded = append(u.excluded, name)
	}
}

// Findings is the result of an Audit.
type Findings struct {
	// Errors are mistakes in the plan. Warnings are lines that did not have their effect in this
	// run, which can depend on its timing.
	Errors, Warnings []string
	// Followed gives the same run as the plan. It lacks the ignored words, and names the members
	// that the run has used.
	Followed *Plan
}

// Finish judges the plan, after a run that has had so many members.
func (a *Audit) Finish(members int) Findings {
	followed := *a.plan
	followed.Events = slices.Clone(a.plan.Events)
	f := Findings{Followed: &followed}
	for i := range a.plan.Events {
		e := &a.plan.Events[i]
		u := a.of(e)
		followed.Events[i].Choices = nil
		for _, c := range e.Choices {
			if c, used := f.judgeChoice(e, u, c, members); used {
				followed.Events[i].Choose(c.Name, c.Value)
			}
		}
		switch {
		case u.due && u.members == 0:
			f.warn(e, "the request was not sent before the fault phase ended: "+
				"use a client that is not waiting for a response, or raise `set FaultPhase`")
		case e.What == ClientEvent || e.At == Never || u.injected:
		case u.members == 0:
			f.warn(e, "the fault did nothing: the fault phase had ended, or the setup excludes it")
		default:
			f.warn(e, "the fault did nothing: it had no target, or would have destroyed a quorum"+
				u.hint())
		}
	}
	return f
}

// judgeChoice returns a choice as the run has followed it, or false if it was ignored.
func (f *Findings) judgeChoice(e *Event, u *use, c Choice, members int) (Choice, bool) {
	if n, ok := memberIn(e, c); ok {
		if n >= members {
			f.fail(e, fmt.Sprintf("there is no member m%d: use m0 to m%d, or raise `set Members`",
				n, members-1))
		} else if u.members > 0 && n >= u.members {
			f.warn(e, fmt.Sprintf("m%d had not been added yet", n))
		}
		had := members
		if u.members > 0 {
			had = u.members
		}
		if n >= had && strings.Contains(c.Name, ".") {
			return c, false
		}
		if !strings.Contains(c.Name, ".") {
			c.Value = "m" + strconv.Itoa(n%had) // as cluster.ReplicaOf
		}
	}
	switch {
	case e.What == ClientEvent || c.Name == RestName || slices.Contains(u.asked, c.Name):
	case slices.Contains(u.excluded, c.Name):
		f.fail(e, fmt.Sprintf("%q has no effect with the line's other words%s", c.Name, u.hint()))
		return c, false
	case u.injected: // one without a target may not have made all its choices
		f.fail(e, fmt.Sprintf("the fault does not use the word %q%s", c.Name, u.hint()))
		return c, false
	}
	return c, true
}

// memberIn returns the highest member number in a choice, such as who=m2 or cut.m1.m2.
func memberIn(e *Event, c Choice) (highest int, found bool) {
	names := strings.Split(c.Name, ".")[1:]
	if len(names) == 0 && (e.What != ClientEvent || c.Name == "at" || c.Name == "member") {
		names = []string{c.Value}
	}
	for _, name := range names {
		number, ok := strings.CutPrefix(name, "m")
		if n, err := strconv.ParseUint(number, 10, 31); ok && err == nil {
			highest = max(highest, int(n))
			found = true
		}
	}
	return highest, found
}

// hint lists the words that a fault has asked for, with one example of those for each member.
func (u *use) hint() string {
	var words, stems []string
	for _, name := range u.asked {
		if stem, _, _ := strings.Cut(name, "."); !slices.Contains(stems, stem) {
			stems = append(stems, stem)
			words = append(words, name)
		}
	}
	if len(words) == 0 {
		return ""
	}
	return ". Here it takes " + strings.Join(words, ", ")
}

func (f *Findings) fail(e *Event, problem string) {
	f.Errors = append(f.Errors, e.String()+": "+problem)
}

func (f *Findings) warn(e *Event, problem string) {
	f.Warnings = append(f.Warnings, e.String()+": "+problem)
}
