package values

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
)

var (
	markGone    = mark.Rare("a value is looked for in a file that is not there")
	markDamaged = mark.Rare("a value is read that is not what was written")
)

// ReadPiece implements statemachine.ValueFiles. It returns a wal.CorruptError where the piece is
// not there, is not what was written or can't be read, or an error of the disk. Whoever removes a
// file has moved its values before, so after an error the caller looks whether the value has moved.
func (f *Files) ReadPiece(
	p statemachine.Piece, size int, base func() ([]byte, error),
) ([]byte, error) {
	value, err := f.ReadPacked(p, size, base)
	if err != nil || len(value) == size {
		return value, err
	}
	if value, err = f.Unpack(make([]byte, 0, size), value, size); err != nil {
		return nil, corrupt(p.File, p.Offset, wrongSize)
	}
	return value, nil
}

const wrongSize = "the piece does not hold a value of the expected size"

// Unpack implements statemachine.PackedFiles. Its error is a wal.ErrCorrupt.
func (f *Files) Unpack(to, packed []byte, size int) ([]byte, error) {
	to = slices.Grow(to, size)
	// With little room beyond size, the decoder's assembly writes nothing behind the end, not even
	// for a moment. That takes a tenth longer.
	value, err := f.decoder.DecodeAll(packed, to[len(to):])
	if err != nil || len(value) != size {
		return nil, fmt.Errorf("%w: %s", wal.ErrCorrupt, wrongSize)
	}
	return append(to, value...), nil // it lies there already, unless the decoder wanted more room
}

// ReadPacked implements statemachine.PackedFiles. Its errors are those of ReadPiece.
func (f *Files) ReadPacked(
	p statemachine.Piece, size int, base func() ([]byte, error),
) ([]byte, error) {
	frame, err := f.frame(p, nil)
	if err != nil {
		return nil, err
	}
	payload := frame[frameBytes:]
	switch frame[8] {
	case kindPlain:
		if len(payload) == size {
			return payload, nil
		}
	case kindCompressed:
		if len(payload) < size {
			return payload, nil
		}
	case kindDifference:
		if len(payload) < baseBytes || base == nil {
			break
		}
		other, err := base()
		if err != nil {
			return nil, err
		}
		if crc32.Checksum(other, castagnoli) != order.Uint32(payload) {
			return nil, corrupt(p.File, p.Offset,
				"it is the difference from another value than the one that was found")
		}
		if value, err := resolve(payload[baseBytes:], other, size); err == nil {
			return value, nil
		}
	}
	return nil, corrupt(p.File, p.Offset, wrongSize)
}

// frame reads the frame of a piece, into buffer if it is large enough.
func (f *Files) frame(p statemachine.Piece, buffer []byte) ([]byte, error) {
	known := f.find(p.File)
	if known == nil {
		return nil, f.missing(p)
	}
	if p.Offset < 0 || p.Bytes < frameBytes || p.Offset+int64(p.Bytes) > known.bytes.Load() {
		return nil, corrupt(p.File, p.Offset, "the file ends before the piece does")
	}
	defer f.inFlight.begin().Add(-1)
	open, err := f.open(known)
	if errors.Is(err, port.ErrNotExist) {
		return nil, f.missing(p)
	}
	if err != nil {
		return nil, err
	}
	defer open.release()
	if cap(buffer) < int(p.Bytes) {
		buffer = make([]byte, p.Bytes)
	}
	frame := buffer[:p.Bytes]
	n, err := open.file.ReadAt(frame, p.Offset)
	switch {
	case n == len(frame):
	case err == nil || errors.Is(err, io.EOF):
		return nil, corrupt(p.File, p.Offset, "the file ends before the piece does")
	default:
		return nil, corrupt(p.File, p.Offset, err.Error())
	}
	if !(place{f.id, p.File, p.Offset}).intact(frame) {
		markDamaged.Hit()
		return nil, f.reason(open.file, p)
	}
	return frame, nil
}

func (f *Files) missing(p statemachine.Piece) error {
	if f.closed.Load() {
		return ErrClosed
	}
	markGone.Hit()
	return corrupt(p.File, p.Offset, "the file is missing")
}

// reason says why a piece is not what was written. Only now the header is looked at: pieces of a
// file whose header is damaged are still good.
func (f *Files) reason(file port.File, p statemachine.Piece) error {
	var b [frameBytes + headerBytes]byte
	if _, err := file.ReadAt(b[:], 0); err == nil {
		h := b[frameBytes:]
		id := wal.Identity{Cluster: order.Uint64(h[16:]), Member: order.Uint64(h[24:])}
		switch {
		case !place{id, p.File, 0}.intact(b[:]) || string(h[:8]) != magic:
		case order.Uint32(h[8:]) != version:
			return fmt.Errorf("%w %d: %s", ErrFormat, order.Uint32(h[8:]), Name(p.File))
		case id != f.id:
			return corrupt(p.File, 0, "the file is another member's")
		}
	}
	return corrupt(p.File, p.Offset, "the checksum of the piece is wrong")
}
