package parse

import (
	"errors"
	"strings"
	"time"

	"github.com/prometheus/common/model"
)

var errDuration = errors.New("expected whole numbers with units, such as 90s, 1h30m, 30d or 1w")

// Duration reads Prometheus' notation: whole numbers of y, w, d, h, m, s and ms, in that order, as
// in 1d12h. A day is 24 hours. Only 0 needs no unit.
func Duration(text string) (time.Duration, error) {
	d, err := model.ParseDuration(strings.TrimSpace(text))
	if err != nil {
		return 0, errDuration
	}
	return time.Duration(d), nil
}

// FormatDuration is the inverse of Duration.
func FormatDuration(d time.Duration) string { return model.Duration(d).String() }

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
func (v *DurationValue) String() string { return FormatDuration(time.Duration(*v)) }

// Type implements pflag.Value.
func (*DurationValue) Type() string { return "duration" }
