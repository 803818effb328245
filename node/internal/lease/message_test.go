package lease

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/detcd/detcd/node/internal/wire"
)

func TestLeaseWire_ReadsWhatItWrites(t *testing.T) {
	r := leaseRequest{
		Term:        3,
		incarnation: 1 << 40,
		Sequence:    7,
		floor:       5,
		items:       []leaseItem{{opRenew, 1}, {opTime, -1}},
	}
	if got, err := DecodeRequest(r.Encode()); err != nil || !reflect.DeepEqual(got, r) {
		t.Errorf("%+v became %+v, error %v", r, got, err)
	}
	a := leaseReply{
		incarnation: 4,
		sequence:    9,
		times:       []TTL{{Granted: 10, Remaining: 3, Found: true}, {}},
	}
	if got, err := decodeLeaseAnswer(a.encode()); err != nil || !reflect.DeepEqual(got, a) {
		t.Errorf("%+v became %+v, error %v", a, got, err)
	}
}

func FuzzLeaseWire(f *testing.F) {
	r := leaseRequest{
		Term:        3,
		incarnation: 1,
		Sequence:    7,
		floor:       5,
		items:       []leaseItem{{opRenew, 1}, {opTime, 2}},
	}
	a := leaseReply{
		incarnation: 4,
		sequence:    9,
		times:       []TTL{{Granted: 10, Remaining: 3, Found: true}},
	}
	f.Add(r.Encode())
	f.Add(a.encode())
	f.Add([]byte{wire.KindLease})
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) == 0 {
			return
		}
		if r, err := DecodeRequest(b); err == nil && !bytes.Equal(r.Encode()[1:], b[1:]) {
			t.Errorf("%x became %+v", b, r)
		}
		if a, err := decodeLeaseAnswer(b); err == nil && !bytes.Equal(a.encode()[1:], b[1:]) {
			t.Errorf("%x became %+v", b, a)
		}
	})
}
