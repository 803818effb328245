package transport

import (
	"encoding/binary"
	"fmt"
	"io"
)

// cardBytes bounds a card. The list of a hundred members takes a tenth of it.
const cardBytes = 256 << 10

// writeCard writes what is to be said beside a greeting.
func writeCard(w io.Writer, text []byte) error {
	if len(text) > cardBytes {
		return fmt.Errorf("handshake payload of %d bytes exceeds the limit of %d",
			len(text), cardBytes)
	}
	_, err := w.Write(append(binary.LittleEndian.AppendUint32(make([]byte, 0, 4+len(text)), uint32(len(text))), text...))
	return err
}

// readCard reads it.
func readCard(r io.Reader) ([]byte, error) {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}
	n := binary.LittleEndian.Uint32(head[:])
	if n > cardBytes {
		return nil, fmt.Errorf("handshake payload of %d bytes exceeds the limit of %d",
			n, cardBytes)
	}
	text := make([]byte, n)
	_, err := io.ReadFull(r, text)
	return text, err
}
