package show

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/node/inspectpb"
)

var phaseDescriptions = map[string]string{
	"none":      "this cluster is not a shadow",
	"copying":   "the initial copy is in progress, and reads are not served yet",
	"following": "read-only, and serving reads and watches",
	"thawing":   "a promotion was aborted, and the source may still be frozen",
	"freezing":  "a promotion has started, and the source may be frozen",
	"frozen":    "the source rejects writes; stop its members",
	"silent":    "the source is stopped; the promotion waits for your confirmation",
	"confirmed": "the promotion is about to complete",
	"promoted":  "it accepts writes, and no longer replicates the source",
}

// Shadow shows a shadow's status.
func Shadow(s *inspectpb.ShadowStatus, now time.Time) Printable {
	return Printable{message: s, simple: func(w *simpleWriter) {
		for _, row := range shadowRows(s, now) {
			if row[1] != "" {
				w.printf("%-10s %s\n", row[0], Plain(row[1]))
			}
		}
	}}
}

// shadowRows returns labels and their texts. Rows with an empty text are not printed.
func shadowRows(s *inspectpb.ShadowStatus, now time.Time) (rows [][2]string) {
	add := func(name, text string) { rows = append(rows, [2]string{name, text}) }
	phase := s.GetPhase()
	if s.GetStopped() != "" {
		add("Stopped:", s.GetStopped())
		add("", "To restart replication, start all members with empty data directories.")
	}
	if s.GetStopped() == "" || phase == "thawing" {
		add("Phase:", phase+": "+phaseDescriptions[phase])
	}
	if phase == "none" {
		return rows
	}
	if s.ExpiresInMs != nil {
		add("Deadline:", "in about "+formatLag(s.GetExpiresInMs())+
			", unless a running promote command renews it")
	}
	add("Source:", strings.Join(s.GetSourceEndpoints(), ","))
	for _, m := range s.GetSourceMembers() {
		add("", formatSourceMember(m))
	}
	add("Revision:", revisionText(s))
	if phase != "promoted" && phase != "copying" {
		add("Behind:", lagText(s))
	}
	hashes := "not compared yet"
	if comparedAt := time.UnixMilli(s.GetEqualUnixMs()); s.GetEqualRevision() > 0 {
		hashes = fmt.Sprintf("equal at revision %d, %s ago (%s)", s.GetEqualRevision(),
			formatAge(max(now.Sub(comparedAt).Seconds(), 0)), comparedAt.UTC().Format(time.RFC3339))
	}
	if phase != "promoted" { // an old comparison does not cover the current data
		add("Hashes:", hashes)
	}
	add("Differs:", s.GetDissent())
	add("Cancelled:", s.GetCancelled())
	add("Trouble:", cmp.Or(s.GetTrouble(), s.GetSourceProblem()))
	if s.GetStopped() != "" {
		return rows // that is the only obstacle
	}
	for _, obstacle := range s.GetObstacles() {
		add("Obstacle:", obstacle)
	}
	if len(s.GetObstacles()) == 0 && phase == "following" {
		add("Promotion:", "no obstacle is known")
	}
	return rows
}

func formatSourceMember(m *inspectpb.SourceMember) string {
	return fmt.Sprintf("%s (%x) at %s", m.GetName(), m.GetId(),
		cmp.Or(m.GetEndpoint(), "none of these endpoints"))
}

func revisionText(s *inspectpb.ShadowStatus) string {
	switch revision := s.GetRevision(); {
	case s.GetForced():
		return fmt.Sprintf("%d (forced promotion after source revision %d)", revision,
			s.GetFinalRevision())
	case s.GetFinalRevision() > 0:
		return fmt.Sprintf("%d (final source revision: %d)", revision, s.GetFinalRevision())
	case s.GetSourceRevision() > 0:
		// The source's revision is polled, so events may be newer.
		return fmt.Sprintf("%d (source: %d)", revision, max(revision, s.GetSourceRevision()))
	}
	return fmt.Sprint(s.GetRevision())
}

func lagText(s *inspectpb.ShadowStatus) string {
	if s.GetSourceRevision() == 0 {
		return "unknown: the source has not responded since this member started, " +
			formatLag(s.GetBehindMs()) + " ago"
	}
	return "at most " + formatLag(s.GetBehindMs())
}

func formatLag(ms int64) string {
	if ms < 10_000 {
		return fmt.Sprintf("%.1f s", float64(ms)/1000)
	}
	return formatAge(float64(ms) / 1000)
}

// PromotionStep describes a promotion's current phase, and the operator's next action.
func PromotionStep(s *inspectpb.ShadowStatus) string {
	switch s.GetPhase() {
	case "freezing":
		return "Comparing hashes, then freezing the source. Writes will fail."
	case "frozen":
		text := fmt.Sprintf("The source is frozen at revision %d, and fully replicated.\n"+
			"Stop all members of the source now. Disable their restart, then kill them (SIGKILL):",
			s.GetFinalRevision())
		for _, m := range s.GetSourceMembers() {
			text += "\n    " + Plain(formatSourceMember(m))
		}
		return text + "\nIf they lose their addresses, as pods do, repeat this command with " +
			"--stopped=all within 15 s of the kill."
	case "silent":
		return "All members of the source refuse connections, or are attested as stopped."
	case "confirmed":
		return "Verifying that the source is still stopped."
	case "thawing":
		return "Clearing the source's alarm. If its members are stopped, start them."
	case "promoted":
		return "Promoted: this cluster accepts writes. Its revision is " + revisionText(s) + ".\n" +
			"Point the clients at this cluster, and never start the source again."
	}
	return ""
}

// EarlierPromotion reports a promotion that had ended before the command began.
func EarlierPromotion(s *inspectpb.ShadowStatus) string {
	return "Promoted earlier: this command changed nothing. The revision is " + revisionText(s) +
		".\nIf the source has accepted writes since, as after a rollback, this cluster lacks them."
}

// ForcedPromotion describes the risks of a forced promotion. statuses are the members' responses.
func ForcedPromotion(s *inspectpb.ShadowStatus, statuses []*inspectpb.ShadowStatus, bump int64) string {
	lines := []string{fmt.Sprintf("The shadow has replicated up to revision %d. All later "+
		"writes will be lost, as will recent changes to leases and users.", s.GetRevision())}
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	contacted := slices.DeleteFunc(slices.Clone(statuses), func(m *inspectpb.ShadowStatus) bool {
		return m.GetSourceRevision() == 0
	})
	highest, minLagMs, reachable := int64(0), int64(-1), false
	for _, m := range contacted {
		highest, reachable = max(highest, m.GetSourceRevision()), reachable || m.GetSourceProblem() == ""
		if minLagMs < 0 || m.GetBehindMs() < minLagMs {
			minLagMs = m.GetBehindMs()
		}
	}
	if len(contacted) == 0 {
		add("None of the queried members has reached the source since it started.")
	} else {
		add("The shadow was last known to be up to date %s ago.", formatLag(minLagMs))
	}
	if highest > s.GetRevision() {
		add("The source has since reached revision %d.", highest)
	}
	add("A lock may have two holders for one TTL: its holder at the source is not notified.")
	add("The revision jumps by %d, and history is compacted: watchers must start over.", bump)
	for _, obstacle := range s.GetObstacles() {
		add("Warning: %s.", obstacle)
	}
	if reachable && s.GetStopped() == "" { // a stopped shadow no longer polls the source
		add("Warning: the source still responds, or did a moment ago. If it keeps running, two " +
			"clusters will accept writes. A promotion without --force loses no data.")
	}
	return strings.Join(lines, "\n")
}
