package plan

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// RestName names the choice that holds the random state for an event's unnamed draws.
const RestName = "chance"

// clientWords are the choices of a ClientEvent, which package client explains. clientTimes are those
// that are durations.
var (
	clientTimes = []string{"there", "back", "for"}
	clientWords = append([]string{"who", "at", "lost-there", "lost-back", "echo", "behind",
		"held", "former", "watch", "opened", "packs", "member", "added", RestName}, clientTimes...)
)

// checkChoice refuses a choice that the event would ignore. Audit checks the words of a fault.
func (e *Event) checkChoice(name, value string) error {
	switch {
	case value == "":
		return fmt.Errorf("%s= needs a value", name)
	case e.Value(name) != "":
		return fmt.Errorf("the word %q is given twice", name)
	case e.What != ClientEvent:
	case !slices.Contains(clientWords, name):
		return fmt.Errorf("a client has no word %q: use %s", name, strings.Join(clientWords, ", "))
	case slices.Contains(clientTimes, name):
		if _, err := time.ParseDuration(value); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// Client returns the number of the event's client.
func (e *Event) Client() int {
	n, err := strconv.Atoi(e.Value("who"))
	if err != nil || n < 0 {
		return 0
	}
	return min(n, maxClients-1)
}

// maxClients limits the clients of a plan.
const maxClients = 1000

// Time returns a choice as a duration, or fallback.
func (e *Event) Time(name string, fallback time.Duration) time.Duration {
	if d, err := time.ParseDuration(e.Value(name)); err == nil {
		return d
	}
	return fallback
}
