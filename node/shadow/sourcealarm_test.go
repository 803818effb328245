package shadow

import (
	"testing"
	"time"

	"github.com/detcd/detcd/statemachine/logentry"
)

var (
	abort       = logentry.Follow{Kind: logentry.FollowAbort}
	splitHashes = map[string]uint32{"a": 1, "b": 2, "c": 3}
)

func TestThaw_KeepsTheAlarmOfACorruptSource(t *testing.T) {
	markAlarmKept.Expect(t)
	for name, c := range map[string]struct{ begin, resolve func(*rig) }{
		"aborted, then repaired": {
			func(r *rig) { r.frozen().must(abort) },
			func(r *rig) { r.hashes = nil }},
		"expired, then disarmed": {
			func(r *rig) { r.frozen().must(renew) },
			func(r *rig) { r.listed = false }},
		"never promoted": {
			func(r *rig) {
				r.following().must(abort)
				r.listed = true
				r.holds = true
			},
			func(r *rig) { r.listed = false }},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "a", "b", "c")
			c.begin(r)
			r.hashes = splitHashes
			r.pass(time.Minute)
			r.gone = []string{"c"} // the operator stops it for its repair
			r.pass(time.Minute)
			if f := r.state(); !r.listed || f.LastError != errSourceCorrupt.Error() {
				t.Fatalf("the alarm is listed: %v; the shadow is at %+v", r.listed, f)
			}
			c.resolve(r)
			r.pass(time.Minute)
			r.want(logentry.Shadowing)
		})
	}
}

func TestThaw_NeedsNoProofOfHealth(t *testing.T) {
	for name, fault := range map[string]func(*rig){
		"healthy":     func(*rig) {},
		"one differs": func(r *rig) { r.hashes = map[string]uint32{"a": 1} },
		"one hangs":   func(r *rig) { r.hanging = []string{"a"} },
		"one differs, and one is down": func(r *rig) {
			r.hashes = map[string]uint32{"a": 1}
			r.gone = []string{"c"}
		},
		"writes change the hashes": func(r *rig) {
			r.hashes = splitHashes
			r.holds = false
		},
		"all hang": func(r *rig) {
			r.hanging = r.Endpoints
			r.pass(maxThawDelay)
		},
	} {
		r := newRig(t, "a", "b", "c").frozen()
		r.must(abort)
		fault(r)
		r.pass(time.Second)
		if r.listed {
			t.Errorf("%s: the source is still frozen; the shadow is at %+v", name, r.state())
		}
	}
}
