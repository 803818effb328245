package frontend

import (
	"math"
	"strconv"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// A truncated length would let the client take the start of the response for all of it.
func TestSend_RefusesAMessageThatOverflowsItsPrefix(t *testing.T) {
	if strconv.IntSize < 64 {
		t.Skip("no message is that large")
	}
	size := int64(math.MaxUint32)
	var s outboundMessage
	if err := s.begin(Chunked(int(size), nil), false); err != nil {
		t.Errorf("the largest message: %v", err)
	}
	err := s.begin(Chunked(int(size+1), nil), false)
	if status.Code(err) != codes.ResourceExhausted {
		t.Errorf("one byte more: prefix %v, error %v", s.prefix, err)
	}
}
