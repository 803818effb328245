package health

import (
	"math"
	"reflect"
	"testing"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
)

func TestReport_DecodesAcrossBuilds(t *testing.T) {
	current := report{stamp: 7, commit: 9, delay: 3, interval: 4, full: []port.MemberID{6}}
	current.state.Stored = 5
	previous := current
	current.state.Memory, current.state.Keys, current.state.Compacted = 8, 1, 2
	encoded := current.appendTo(nil)
	slow := current
	slow.slowRead = 11
	for name, test := range map[string]struct {
		encoded []byte
		want    report
	}{
		"this build":    {slow.appendTo(nil), slow},
		"0.4.0":         {encoded, current},
		"a later build": {append(slow.appendTo(nil), 5), slow},
		"0.3.0":         {encoded[:len(encoded)-3], previous},
	} {
		got, err := decodeReport(test.encoded)
		if err != nil || !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s: got %+v, %v; want %+v", name, got, err, test.want)
		}
	}
	for _, short := range [][]byte{encoded[:8], encoded[:len(encoded)-4], {0x80}} {
		if _, err := decodeReport(short); err == nil {
			t.Errorf("the truncated report %v is accepted", short)
		}
	}
}

func TestReport_FitsIntoAHeartbeat(t *testing.T) {
	const most = math.MaxInt64
	r := report{
		stamp: most, echo: most, commit: most, silence: most, walLatency: most, delay: most,
		interval: most, slowRead: most,
		state: core.Footprint{Stored: most, Memory: most, Keys: most, Compacted: most},
	}
	for n := range 10 {
		encoded := r.appendTo(nil)
		got, err := decodeReport(encoded)
		if len(encoded) > wire.MaxReportBytes || err != nil || len(got.full) < min(n, 4) {
			t.Errorf("with %d full members, %d bytes give %+v, %v", n, len(encoded), got, err)
		}
		r.full = append(r.full, math.MaxUint64)
	}
}
