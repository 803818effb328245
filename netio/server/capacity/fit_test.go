package capacity

import (
	"errors"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/detcd/detcd/node/space"
)

const mb = 1 << 20

func TestFitting_OnlyWhatDoesNotFitIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		log, state, soft, hard int64
		want                   string
	}{
		"nothing":                       {0, 0, 1000, 1000, "fits"},
		"a state with room":             {0, 100 * mb, 140 * mb, 140 * mb, "fits"},
		"a state that hardly fits":      {0, 100 * mb, 125 * mb, 125 * mb, "warned"},
		"a state that does not":         {0, 100 * mb, 107 * mb, 107 * mb, "refused"},
		"little, in very little":        {0, 4 * mb, 10 * mb, 10 * mb, "fits"},
		"a log that is there beside it": {50 * mb, 100 * mb, 157 * mb, 157 * mb, "refused"},
		"a log that may add nothing":    {50 * mb, 100 * mb, 171 * mb, 171 * mb, "warned"},
		"a limit that only slows":       {0, 100 * mb, 50 * mb, unbounded, "warned"},
		"no limit":                      {1 << 40, 1 << 40, unbounded, unbounded, "fits"},
	} {
		f := &startupGuard{memoryLimits: memoryLimits{space.Limit{Bytes: c.soft}, space.Limit{Bytes: c.hard}}, log: zap.NewNop(), loadedPercent: func() int64 { return 100 }}
		got := "fits"
		if err := errors.Join(f.logFits(c.log), f.stateFits(c.state)); errors.Is(err, ErrMemory) {
			got = "refused"
		} else if f.warned {
			got = "warned"
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestBound_HoldsBothStatesOrSaysWhatToDo(t *testing.T) {
	b := space.Limit{Bytes: 140 * mb, By: "its container", More: "a higher limit"}
	if err := errors.Join(checkBothStatesFit(b, 100*mb), checkBothStatesFit(space.Limit{Bytes: unbounded}, 1<<40)); err != nil {
		t.Error(err)
	}
	err := checkBothStatesFit(b, 115*mb)
	if err == nil || !strings.Contains(err.Error(), "Give it a higher limit") {
		t.Errorf("error %v", err)
	}
}
