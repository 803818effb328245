package plan

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/workload"
)

// RestName names the choice that holds the random state for an event's unnamed draws.
const RestName = "chance"

// clientWords are the choices of a ClientEvent, which package client explains. Some take a
// duration or a number, and some no value.
var (
	clientTimes   = []string{"there", "back", "for"}
	clientNumbers = []string{"behind", "former", "added"}
	clientFlags   = []string{"lost-there", "lost-back", "echo", "held"}
	clientWords   = slices.Concat([]string{"who", "at", "watch", "opened", "packs", "member",
		RestName}, clientTimes, clientNumbers, clientFlags)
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
	case slices.Contains(clientNumbers, name):
		if _, err := strconv.ParseInt(value, 10, 64); err != nil {
			return fmt.Errorf("%s= needs a number, not %q", name, value)
		}
	case slices.Contains(clientFlags, name) && value != Yes:
		return fmt.Errorf("%s takes no value: write it alone, or omit it", name)
	}
	return nil
}

// checkClient refuses a key-value request of a named client, which Client would take for client 0.
// Only watchers and operators have names.
func (e *Event) checkClient() error {
	switch e.Request.(type) {
	case *pb.PutRequest, *pb.RangeRequest, *pb.DeleteRangeRequest, *pb.TxnRequest, workload.Streamed:
		if who := e.Value("who"); who != "" && who != strconv.Itoa(e.Client()) {
			return fmt.Errorf("who=%s is no client: use a number from 0 to %d, and at= for the member",
				who, maxClients-1)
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
