package apiserver

import (
	"testing"
	"time"

	"github.com/detcd/detcd/node/port"
)

// Five seconds ago a stream buffered 100 bytes, and it has no window for more.
func TestProgress_OnlyDeliveryOfItsOwnBytesCounts(t *testing.T) {
	for name, c := range map[string]struct {
		state sendState
		want  int64
	}{
		"the link delivers it":             {sendState{40, 60, 4 * time.Second}, 40},
		"the link is down":                 {sendState{0, 100, 0}, 0},
		"only a receive buffer has filled": {sendState{40, 60, 4800 * time.Millisecond}, 0},
		"it has arrived, and is unread":    {sendState{90, 0, 0}, 0},
		"the client reads other streams":   {sendState{5000, 100, 0}, 0},
	} {
		var m progressMeter
		before := m.update(0, 100, sendState{backlog: 100})
		if got := m.update(port.Instant(5*time.Second), 100, c.state) - before; got != c.want {
			t.Errorf("%s: the progress is %d, want %d", name, got, c.want)
		}
	}
}
