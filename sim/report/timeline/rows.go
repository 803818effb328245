package timeline

import (
	"fmt"
	"strings"
)

// condition is a member's part in the column "up".
type condition int

const (
	absent condition = iota // not added yet, or removed
	down
	paused
	running
)

func (r *Recorder) conditions() []condition {
	all := make([]condition, len(r.run.Replicas))
	for i, s := range r.run.Replicas {
		switch {
		case s.Removed || s.Gone:
			all[i] = absent
		case s.Process == nil || s.Process.Failed:
			all[i] = down
		case s.Host.Paused():
			all[i] = paused
		default:
			all[i] = running
		}
	}
	return all
}

func conditionAt(replicas []condition, i int) condition {
	if i >= len(replicas) {
		return absent
	}
	return replicas[i]
}

// lines renders the rows. Most events have none, so each row notes the other changes of "up" since
// the previous one. A note that does not fit gets its own line.
func (r *Recorder) lines(rows []event) (lines []string) {
	for i, e := range rows {
		up := fmt.Sprintf("%d/%d", e.up, e.members)
		line := fmt.Sprintf("%6.1fs  %-4s %-6s %4d %6d  %s",
			e.at.Seconds(), up, e.leader, e.term, e.commit, e.text)
		changes := r.otherChanges(rows[max(i-1, 0)].replicas, &e)
		note := " [" + strings.Join(changes, ", ") + "]"
		switch {
		case len(changes) == 0:
			lines = append(lines, clip(line))
		case clip(line+note) == line+note:
			lines = append(lines, line+note)
		default:
			lines = append(lines, clip(line), clip(fmt.Sprintf("%33s%s", "", note)))
		}
	}
	return lines
}

// otherChanges describes the changes since the previous row that e does not explain.
func (r *Recorder) otherChanges(previous []condition, e *event) (changes []string) {
	for i, now := range e.replicas {
		name := r.run.Replicas[i].Name
		was := conditionAt(previous, i)
		named := e.names(name) || strings.HasPrefix(e.text, "all members")
		switch {
		case was == now, named && conditionAt(e.before, i) != now:
		case was == absent:
			changes = append(changes, name+" is new")
		case now == absent:
			changes = append(changes, name+" left")
		case now == down:
			changes = append(changes, name+" went down")
		case now == paused:
			changes = append(changes, name+" paused")
		case was == paused:
			changes = append(changes, name+" resumed")
		default:
			changes = append(changes, name+" started")
		}
	}
	return changes
}
