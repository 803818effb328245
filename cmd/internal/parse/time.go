package parse

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// TimeForms has examples of the formats that Time parses, for help texts.
const TimeForms = "10m or 1d (that long ago), 2026-12-31T23:59:59Z, or '2026-12-31 23:59' in " +
	"this machine's time zone"

const offsetAdvice = "give the offset, as in 2026-12-31T23:59:59+01:00"

// layouts have no zone; one of offsets may follow. Package time allows a fraction after seconds.
var (
	layouts = []string{
		"2006-01-02T15:04:05", "2006-01-02T15:04", time.DateTime, "2006-01-02 15:04",
		"20060102T150405",           // names of backup objects
		"Mon 2006-01-02 15:04:05",   // systemd
		"Mon Jan 2 15:04:05 2006",   // date, git
		"Mon Jan 2 3:04:05 PM 2006", // date in the locale en_US
		"Mon 2 Jan 2006 3:04:05 PM", // the same with an older glibc
		"Mon 2 Jan 15:04:05 2006",   // date in the locale en_GB
		"Mon, 2 Jan 2006 15:04:05",  // date -R, kubectl describe, HTTP
	}
	offsets      = []string{"Z07:00", "Z0700", "Z07", " Z07:00", " Z0700", " Z07"}
	abbreviation = regexp.MustCompile(` [A-Z]{3,5}\b`)
	// date prints an offset before the year in zones that have no abbreviation.
	offsetBeforeYear = regexp.MustCompile(`( [+-]\d+)( \d{4})$`)
)

// Time reads a timestamp, @SECONDS since 1970, or a Duration before now. A timestamp without a zone
// is in now's, and a date alone is its midnight. Time never guesses: it refuses a local time that
// daylight saving skips or repeats, and one whose zone is unknown.
//
// A program that calls it imports time/tzdata, as containers often have no zone files.
func Time(text string, now time.Time) (time.Time, error) {
	text = strings.Join(strings.Fields(text), " ")
	if ago, err := Duration(text); err == nil {
		return now.Add(-ago), nil
	}
	if digits, ok := strings.CutPrefix(text, "@"); ok {
		if seconds, err := strconv.ParseUint(digits, 10, 33); err == nil { // not milliseconds
			return time.Unix(int64(seconds), 0), nil
		}
	}
	text = offsetBeforeYear.ReplaceAllString(text, "$2$1")
	zone := abbreviation.FindString(text)
	// Only whole words: the sign in UTC+1 means east to people, and west to POSIX.
	text = strings.TrimSpace(strings.Replace(text+" ", zone+" ", " ", 1))
	zone = strings.TrimSpace(zone)
	if wall, err := time.Parse(time.DateOnly, text); err == nil {
		return inZone(wall, zone, now.Location())
	}
	for _, layout := range layouts {
		if wall, err := time.Parse(layout, text); err == nil {
			return inZone(wall, zone, now.Location())
		}
		for _, offset := range offsets {
			if t, err := time.Parse(layout+offset, text); err == nil {
				return t, nil
			}
		}
	}
	return time.Time{}, errors.New("it takes " + TimeForms)
}

// inZone returns the one instant at which clocks showed wall, which was parsed as UTC. An
// abbreviation counts only if it is UTC's or the local zone's: CST and IST have several meanings.
func inZone(wall time.Time, zone string, local *time.Location) (time.Time, error) {
	if zone == "UTC" || zone == "GMT" {
		return wall, nil
	}
	if tz := os.Getenv("TZ"); !knownZone(tz) {
		return time.Time{}, fmt.Errorf("TZ=%s is an unknown time zone: set a name such as "+
			"Europe/Berlin, or %s", tz, offsetAdvice)
	}
	var found []time.Time
	for _, days := range []int{-1, 1} { // the offsets before and after a transition
		_, offset := wall.AddDate(0, 0, days).In(local).Zone()
		t := wall.Add(-time.Duration(offset) * time.Second).In(local)
		name, actual := t.Zone()
		if actual == offset && (zone == "" || zone == name) && !slices.ContainsFunc(found, t.Equal) {
			found = append(found, t)
		}
	}
	switch len(found) {
	case 0:
		return time.Time{}, errors.New("this machine's time zone has no such time: " + offsetAdvice)
	case 1:
		return found[0], nil
	}
	return time.Time{}, fmt.Errorf("the clocks were set back, so it is ambiguous: give %s or %s",
		found[0].Format(time.RFC3339), found[1].Format(time.RFC3339))
}

// knownZone reports whether Go understands a value of TZ. If not, it silently uses UTC.
func knownZone(tz string) bool {
	tz = strings.TrimPrefix(tz, ":")
	if filepath.IsAbs(tz) {
		data, _ := os.ReadFile(tz) // without data the next call fails
		_, err := time.LoadLocationFromTZData(tz, data)
		return err == nil
	}
	_, err := time.LoadLocation(tz)
	return err == nil || tz == "UTC0"
}
