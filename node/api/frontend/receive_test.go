package frontend

import "testing"

// reusingStream receives every message into one buffer.
type reusingStream struct {
	ByteStream
	buffer []byte
}

func (s reusingStream) Receive() ([]byte, bool, error) { return s.buffer, true, nil }

func TestReceive_CopiesFromAStreamThatReusesItsBuffer(t *testing.T) {
	buffer := []byte("first")
	l := &CallTransport{stream: reusingStream{buffer: buffer}}
	got, _, err := l.nextMessage(nil)
	copy(buffer, "later")
	if string(got) != "first" || err != nil {
		t.Errorf("got %q and error %v", got, err)
	}
}
