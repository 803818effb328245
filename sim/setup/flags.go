package setup

import (
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The bounds of Overrides. Members may be added, up to maxMembers.
const (
	maxInitialMembers, maxClients = 50, 200
	minDuration, maxDuration      = 5 * time.Second, time.Hour
)

// Define defines the flags -members, -faults, -duration and -clients, which fill o.
func (o *Overrides) Define(set *flag.FlagSet) {
	set.Func("members", "start with this `number` of members (default: by seed)",
		countParser(&o.Members, maxInitialMembers))
	set.Func("clients", "`number` of clients that send random requests (default: by seed)",
		countParser(&o.Clients, maxClients))
	set.Func("duration", "inject faults under load for this simulated `time` (default: by seed)",
		o.parseDuration)
	help := "inject only these comma-separated `faults`, or " + NoFaults + " (default: by seed)"
	for _, f := range Selectable {
		help += fmt.Sprintf("\n  %-12s %s", f.Name, f.Help)
	}
	set.Func("faults", help, o.parseFaults)
}

// Args returns the flags that give o.
func (o Overrides) Args() (args []string) {
	if o.Members > 0 {
		args = append(args, fmt.Sprint("-members=", o.Members))
	}
	if len(o.Faults) > 0 {
		args = append(args, "-faults="+strings.Join(o.Faults, ","))
	}
	if o.Duration > 0 {
		args = append(args, fmt.Sprint("-duration=", o.Duration))
	}
	if o.Clients > 0 {
		args = append(args, fmt.Sprint("-clients=", o.Clients))
	}
	return args
}

func countParser(to *int, most int) func(string) error {
	return func(text string) error {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 || n > most {
			return fmt.Errorf("use a number from 1 to %d", most)
		}
		*to = n
		return nil
	}
}

func (o *Overrides) parseDuration(text string) error {
	d, err := time.ParseDuration(text)
	if err != nil || d < minDuration || d > maxDuration {
		return fmt.Errorf("use a time from %v to %v, such as 90s or 5m", minDuration, maxDuration)
	}
	o.Duration = d
	return nil
}

// parseFaults adds to the faults of an earlier flag, so that none is dropped silently.
func (o *Overrides) parseFaults(text string) error {
	var valid []string
	for _, f := range Selectable {
		valid = append(valid, f.Name)
	}
	for name := range strings.SplitSeq(text, ",") {
		name = strings.TrimSpace(name)
		if name != NoFaults && !slices.Contains(valid, name) {
			return fmt.Errorf("no fault is named %q; use %s, or any of %s",
				name, NoFaults, strings.Join(valid, ", "))
		}
		o.Faults = append(o.Faults, name)
	}
	slices.Sort(o.Faults)
	o.Faults = slices.Compact(o.Faults)
	if len(o.Faults) > 1 && slices.Contains(o.Faults, NoFaults) {
		return fmt.Errorf("%s excludes other faults", NoFaults)
	}
	return nil
}
