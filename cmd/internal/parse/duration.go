package parse

import (
	"errors"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"
)

var errDuration = errors.New("expected a duration with a unit, such as 90s, 12h, 30d or 1w")

// durationTerm is a number with its unit. Only a word may follow a space: "10 m" is a size.
var durationTerm = regexp.MustCompile(`^([0-9.]+)([a-z]+| [a-z]{2,}) ?`)

// durationUnits has no months or years, as their length varies.
var durationUnits = []struct {
	names  []string
	base   string // a unit of time.ParseDuration
	factor time.Duration
}{
	{[]string{"ms"}, "ms", 1},
	{[]string{"s", "sec", "secs", "second", "seconds"}, "s", 1},
	{[]string{"m", "min", "mins", "minute", "minutes"}, "m", 1},
	{[]string{"h", "hr", "hrs", "hour", "hours"}, "h", 1},
	{[]string{"d", "day", "days"}, "h", 24},
	{[]string{"w", "week", "weeks"}, "h", 7 * 24},
}

// Duration reads Go's notation, and also days, weeks and spelled-out units: 1d12h, "1h 30min",
// "7 days". A day is 24 hours. Only 0 needs no unit.
func Duration(text string) (time.Duration, error) {
	text = strings.TrimSpace(text)
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	var sum time.Duration
	for {
		term := durationTerm.FindStringSubmatch(text)
		if term == nil {
			return 0, errDuration
		}
		d, ok := termLength(term[1], strings.TrimSpace(term[2]))
		if !ok || d > math.MaxInt64-sum {
			return 0, errDuration
		}
		sum += d
		text = text[len(term[0]):]
		if text == "" {
			return sum, nil
		}
	}
}

func termLength(number, name string) (time.Duration, bool) {
	for _, unit := range durationUnits {
		if slices.Contains(unit.names, name) {
			d, err := time.ParseDuration(number + unit.base)
			return d * unit.factor, err == nil && d <= math.MaxInt64/unit.factor
		}
	}
	return 0, false
}

// DurationValue is a flag, for the packages flag and pflag, that is read by Duration.
type DurationValue time.Duration

// DurationFlag sets target to its default, and returns the flag that overwrites it.
func DurationFlag(target *time.Duration, initial time.Duration) *DurationValue {
	*target = initial
	return (*DurationValue)(target)
}

// Set implements flag.Value.
func (v *DurationValue) Set(text string) error {
	d, err := Duration(text)
	if err == nil {
		*v = DurationValue(d)
	}
	return err
}

// String implements flag.Value.
func (v *DurationValue) String() string { return time.Duration(*v).String() }

// Type implements pflag.Value.
func (*DurationValue) Type() string { return "duration" }
