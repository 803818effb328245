package parse

import (
	"testing"
	"time"
	_ "time/tzdata"
)

func TestTime(t *testing.T) {
	t.Setenv("TZ", "Europe/Berlin")
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	read := func(text string) (string, error) {
		got, err := Time(text, time.Date(2026, 12, 9, 19, 18, 0, 0, berlin))
		return got.UTC().Format(time.RFC3339Nano), err
	}
	const usual = "2026-12-08T18:18:00Z"
	good := map[string]string{
		"2026-12-08":                  "2026-12-07T23:00:00Z",
		"2026-12-08T18:18:26.250000Z": "2026-12-08T18:18:26.25Z",
		"2026-10-25 02:30 CEST":       "2026-10-25T00:30:00Z",
		"2026-10-25 02:30 CET":        "2026-10-25T01:30:00Z",
		"2026-10-25 03:00":            "2026-10-25T02:00:00Z",
		"@1000000000":                 "2001-09-09T01:46:40Z",
	}
	for _, text := range []string{
		usual, "1d", "24h", "2026-12-08 19:18", "2026-12-08T19:18:00", "20261208T181800Z",
		"2026-12-08 20:18:00+02", "2026-12-08T20:18:00+0200", "2026-12-08 12:18:00 -0600 CST",
		"Tue Dec  8 18:18:00 UTC 2026", "Tue Dec  8 07:18:00 PM CET 2026",
		"Tue 2026-12-08 19:18:00 CET", "Tue, 08 Dec 2026 18:18:00 GMT",
		"Tue Dec 8 19:18:00 2026 +0100",
		"Tue Dec  8 15:18:00 -03 2026", "Wed Dec  9 12:03:00 AM +0545 2026",
		"Tue  8 Dec 18:18:00 GMT 2026", "Tue 08 Dec 2026 07:18:00 PM CET",
	} {
		good[text] = usual
	}
	checkParser(t, read, good, "", "5", "yesterday", "01/02/2026", "2026-02-30", "2026-12-08-05",
		"2026-10-25 02:30", "2026-03-29 02:30", "2026-12-08 12:18 CST", "2026-12-08 12:18 UTC+01",
		"@1000000000000", "-1h")
	for _, unknown := range []string{"Europe/Berln", "CET-1CEST", t.TempDir()} {
		t.Setenv("TZ", unknown)
		checkParser(t, read, map[string]string{usual: usual, "1d": usual}, "2026-12-08 19:18")
	}
}
