package main

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/detcd/detcd/cmd/detcd-torture/protocol"
)

// refused wants exit code 2, which tells a script that no server has failed.
func refused(t *testing.T, want string, args ...string) {
	t.Helper()
	var out, errs strings.Builder
	code := torture(t.Context(), append([]string{"-dir", t.TempDir()}, args...), &out, &errs)
	if code != 2 || out.Len() > 0 || !strings.Contains(errs.String(), want) {
		t.Errorf("%q ends with %d, want 2 and %q:\n%s%s", args, code, want, &out, &errs)
	}
}

func TestTorture_RefusesWrongCommandLines(t *testing.T) {
	missing := "-server=" + filepath.Join(t.TempDir(), "missing")
	refused(t, "-server: name the binary of a server", missing)
	refused(t, "not defined: -sead", missing, "-sead=1")
	refused(t, `invalid value "10" for flag -for`, missing, "-for=10")
	refused(t, `unexpected argument "1h"`, missing, "1h")
	refused(t, "must be positive", missing, "-seeds=0")
	refused(t, "must be positive", missing, "-for=0s")
}

func TestOnlyKnown_FindsWhatOnlyDetcdGives(t *testing.T) {
	ours := map[string]int{"Unavailable: both": 1, knownDifferences[0].kind + ": and more": 2}
	etcds := map[string]int{"Unavailable: both": 5, "Unknown: etcd's": 1}
	if err := checkErrorKinds(ours, etcds); err != nil {
		t.Error(err)
	}
	ours["Internal: new"] = 3
	if err := checkErrorKinds(ours, nil); err != nil {
		t.Error("etcd was not asked, but:", err)
	}
	err := checkErrorKinds(ours, etcds)
	if err == nil || !strings.HasSuffix(err.Error(), "did not return:\n     3 times: Internal: new") {
		t.Errorf("got %v, want the new kind alone", err)
	}
	if checkErrorKinds(ours, map[string]int{}) == nil {
		t.Error("etcd has given no errors, and ours pass")
	}
}

// An error is forgiven only as long as users are told of it.
func TestDifferences_AreInTheDocs(t *testing.T) {
	for _, d := range knownDifferences {
		_, own, _ := strings.Cut(d.kind, "detcd: ")
		for page, words := range map[string]string{
			"differences.md": d.line, "troubleshooting.md": "`detcd: " + own,
		} {
			text, err := os.ReadFile(filepath.Join("..", "..", "docs", page))
			if err != nil || own == "" || d.line == "" || !strings.Contains(string(text), words) {
				t.Errorf("%s: docs/%s lacks %q (%v)", d.kind, page, words, err)
			}
		}
	}
}

// A new draw shifts the others, and CI would try less without a word. The run gets a file
// for its directory, so it ends once it has told its set-up.
func TestSeedOfMakeTest_DrawsWhatTheMakefileSays(t *testing.T) {
	if mk, err := os.ReadFile("torture.mk"); !strings.Contains(string(mk), "-seed=1183\n") {
		t.Fatal("torture.mk has another seed:", err)
	}
	var out strings.Builder
	if runSeed(t.Context(), options{dir: "torture.mk", out: &out}, 1183) {
		t.Error("a run without a directory has passed")
	}
	for _, want := range []string{"3 members", "TLS", "users", "gzip", "JSON", "clients cancel",
		"clients stop reading", "clients disconnect", "can't use -dir"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is not in: %s", want, &out)
		}
	}
}

// What is always there may hide a fault, and what never is, is never tried.
func TestDrawSetup_DrawsEachPartBothWays(t *testing.T) {
	const seeds = 200
	drawn := map[string]int{}
	for seed := range uint64(seeds) {
		r := rand.New(rand.NewPCG(seed, 0))
		s := randomSetup(r)
		p := s.stormPlan(r)
		for part, there := range map[string]bool{
			"1 member": s.members == 1, "3 members": s.members == 3, "5 members": s.members == 5,
			"TLS": s.tls, "users": s.auth, "tracing": s.tracing, "repairs": s.repairFromPeers,
			"memory": s.memoryLimit > 0, "quota": s.quota > 0, "retain": s.retainLog > 0, "stale": s.serializable,
			"more data than memory": s.memoryLimit > 0 && s.bulkBytes > s.memoryLimit,
			"less data than memory": s.bulkBytes < s.memoryLimit,

			"gzip": slices.Contains(s.protocols, protocol.Gzip), "JSON": slices.Contains(s.protocols, protocol.JSON),
			"websocket": slices.Contains(s.protocols, protocol.WebSocket),

			"cancel": p.Misbehavior.Cancel, "stall": p.Misbehavior.Stall, "hang up": p.Misbehavior.HangUp,
			"bulk": p.Bulk, "steady": p.Steady, "bursts": p.Bursts, "kube": p.Kube,
			"leases": p.Leases, "locks": p.Locks, "admin": p.Admin, "compactor": p.Compactor,
		} {
			n := drawn[part]
			if there {
				n++
			}
			drawn[part] = n
		}
	}
	for part, n := range drawn {
		if n == 0 || n == seeds {
			t.Errorf("%d of %d seeds have %s", n, seeds, part)
		}
	}
}
