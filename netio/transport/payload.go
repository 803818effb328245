package transport

import (
	"encoding/binary"
	"fmt"
	"io"
)

// maxPayloadBytes limits a handshake payload. A list of 100 members needs a tenth of it.
const maxPayloadBytes = 256 << 10

// writePayload writes a length-prefixed handshake payload.
func writePayload(w io.Writer, payload []byte) error {
	if len(payload) > maxPayloadBytes {
		return fmt.Errorf("handshake payload of %d bytes exceeds the limit of %d",
			len(payload), maxPayloadBytes)
	}
	_, err := w.Write(append(binary.LittleEndian.AppendUint32(make([]byte, 0, 4+len(payload)), uint32(len(payload))), payload...))
	return err
}

// readPayload reads a length-prefixed handshake payload.
func readPayload(r io.Reader) ([]byte, error) {
	var header [4]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return nil, err
	}
	n := binary.LittleEndian.Uint32(header[:])
	if n > maxPayloadBytes {
		return nil, fmt.Errorf("handshake payload of %d bytes exceeds the limit of %d",
			n, maxPayloadBytes)
	}
	payload := make([]byte, n)
	_, err := io.ReadFull(r, payload)
	return payload, err
}
