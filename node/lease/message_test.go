package lease

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/detcd/detcd/node/wire"
)

func TestMessages_RoundTrip(t *testing.T) {
	req := request{
		Term:        3,
		incarnation: 1 << 40,
		Sequence:    7,
		floor:       5,
		ops:         []operation{{opRenew, 1}, {opTimeToLive, -1}},
	}
	if got, err := DecodeRequest(req.Encode()); err != nil || !reflect.DeepEqual(got, req) {
		t.Errorf("%+v became %+v, error %v", req, got, err)
	}
	resp := response{
		incarnation: 4,
		sequence:    9,
		results:     []TTL{{Granted: 10, Remaining: 3, Found: true}, {}},
	}
	if got, err := decodeResponse(resp.encode()); err != nil || !reflect.DeepEqual(got, resp) {
		t.Errorf("%+v became %+v, error %v", resp, got, err)
	}
}

func FuzzMessages(f *testing.F) {
	req := request{
		Term:        3,
		incarnation: 1,
		Sequence:    7,
		floor:       5,
		ops:         []operation{{opRenew, 1}, {opTimeToLive, 2}},
	}
	resp := response{
		incarnation: 4,
		sequence:    9,
		results:     []TTL{{Granted: 10, Remaining: 3, Found: true}},
	}
	f.Add(req.Encode())
	f.Add(resp.encode())
	f.Add([]byte{wire.KindLease})
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) == 0 {
			return
		}
		if req, err := DecodeRequest(b); err == nil && !bytes.Equal(req.Encode()[1:], b[1:]) {
			t.Errorf("%x became %+v", b, req)
		}
		if resp, err := decodeResponse(b); err == nil && !bytes.Equal(resp.encode()[1:], b[1:]) {
			t.Errorf("%x became %+v", b, resp)
		}
	})
}
