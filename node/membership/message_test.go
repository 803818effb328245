package membership

import (
	"reflect"
	"testing"

	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/wire"
)

func TestProbeMessages_RoundTrip(t *testing.T) {
	q := Probe{RunID: 1<<63 + 7}
	if got, err := DecodeProbe(q.Encode()); err != nil || got != q {
		t.Errorf("%+v becomes %+v, %v", q, got, err)
	}
	for _, a := range []ProbeResp{
		{},
		{RunID: 1, Known: true, Term: 2},
		{RunID: 1 << 60, Bootstrapped: true, Term: 1 << 50, AdmittedAt: 1 << 40},
	} {
		if got, err := DecodeProbeResp(a.Encode()); err != nil || !reflect.DeepEqual(got, a) {
			t.Errorf("%+v becomes %+v, %v", a, got, err)
		}
		if _, err := DecodeProbeResp(a.Encode()[:probeRespBytes-1]); err == nil {
			t.Error("a truncated message is accepted")
		}
	}
}

func TestProbeMessages_CarryTheLineage(t *testing.T) {
	probe := Probe{RunID: 1, Disk: 1 << 63, Base: 3}
	if got, err := DecodeProbe(probe.Encode()); err != nil || got != probe {
		t.Errorf("%+v becomes %+v, %v", probe, got, err)
	}
	resp := ProbeResp{RunID: 1, Lineage: Lineage{
		Initialized: true,
		Verdict:     identity.Taken,
		Disk:        4,
		Base:        5,
		Genesis:     identity.SingleMemberGenesis(6, 7, 5),
	}}
	b := resp.Encode()
	if got, err := DecodeProbeResp(b); err != nil || !reflect.DeepEqual(got, resp) {
		t.Errorf("%+v becomes %+v, %v", resp, got, err)
	}
	if _, err := DecodeProbeResp(b[:len(b)-1]); err == nil {
		t.Error("a truncated lineage is accepted")
	}
}

// 0.3.0 and 0.4.0 send no lineage with the news that an admission entry is applied.
func TestProbeResp_WithoutALineageFollowsTheOldRules(t *testing.T) {
	sent := ProbeResp{RunID: 1, Bootstrapped: true, Term: 2, AdmittedAt: 3}
	got, err := DecodeProbeResp(sent.Encode()[:probeRespBytes])
	if a := got.answer(1); err != nil || !a.Initialized || !a.Legacy || got.AdmittedAt != 3 {
		t.Errorf("it is read as %+v, %v", got, err)
	}
}

func FuzzProbeMessages(f *testing.F) {
	f.Add(Probe{RunID: 1}.Encode())
	f.Add(ProbeResp{RunID: 1, Known: true, Bootstrapped: true, Term: 2, AdmittedAt: 3}.Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		q, err := DecodeProbe(b)
		if err == nil && len(b) == probeBytes && b[0] == wire.KindProbe &&
			string(q.Encode()) != string(b) {
			t.Errorf("% x is read as %+v", b, q)
		}
		a, err := DecodeProbeResp(b)
		if err == nil && b[0] == wire.KindProbeResp && b[9] < 4 && len(b) > probeRespBytes &&
			b[probeRespBytes] < 2 && string(a.Encode()) != string(b) {
			t.Errorf("% x is read as %+v", b, a)
		}
	})
}
