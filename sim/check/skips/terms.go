package skips

import "cmp"

// Term returns the standard term for a name in plans, which cannot change.
func Term(name string) string { return cmp.Or(terms[name], name) }

var terms = map[string]string{
	// Clients.
	"holders":         "lease holders",
	"crowd":           "bulk lease renewals",
	"lockers":         "lock clients",
	"candidates":      "election clients",
	"guessers":        "batched compactions",
	"operator":        "a quota operator",
	"echoes":          "reads after writes",
	"reapers":         "compactions after deletes",
	"executioner":     "revoked lock waiters",
	"strangers":       "lease probes",
	"sharers":         "shared leases",
	"downgrader":      "downgrade requests",
	"administrator":   "auth changes",
	"snoop":           "permission probes",
	"coowners":        "lease co-owners",
	"tidier":          "defragmentations",
	"archivist":       "snapshot downloads",
	"rivals":          "a contended key",
	"twins":           "batched puts",
	"rowdies":         "list bursts",
	"turnover":        "membership changes",
	"inquirers":       "inspection calls",
	"laggard":         "slow compactions",
	"clients in calm": "steady-state clients",

	// Checks, scenarios and disasters.
	"calm":                 "steady state",
	"expiries":             "lease expiry",
	"ships":                "backup uploads",
	"remains":              "leaks",
	"travels":              "peer URL changes",
	"without some":         "minority down",
	"dies within a change": "crash in a membership change",
	"replaced":             "member replacement",
	"scrubs":               "scrubbing",
	"unproved":             "renewals at a stalled leader",
	"lag":                  "follower catch-up",
	"past":                 "WAL restores",
	"shipped":              "bucket restores",
	"anew":                 "offline restore",
	"rest":                 "idle garbage collection",
	"stretches":            "damaged extents",
	"first member":         "wiped first member",
	"last ones":            "quorum loss",
	"sequel":               "successor cluster",
	"move":                 "migration",
}
