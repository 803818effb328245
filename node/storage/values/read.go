package values

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine/store"
)

var (
	markFileMissing = mark.Rare("a value is read from a missing file")
	markDamaged     = mark.Rare("a value read from a file has a wrong checksum")
)

// ReadExtent implements store.ValueFiles. It returns a wal.CorruptError if the piece is
// missing, damaged or unreadable, or else an I/O error. Values are moved before their file is
// removed, so after an error the caller checks whether the value has moved.
func (f *Files) ReadExtent(
	p store.Extent, size int, base func() ([]byte, error),
) ([]byte, error) {
	value, err := f.ReadPacked(p, size, base)
	if err != nil || len(value) == size {
		return value, err
	}
	if value, err = f.Unpack(make([]byte, 0, size), value, size); err != nil {
		return nil, corrupt(p.File, p.Offset, reasonWrongSize)
	}
	return value, nil
}

const reasonWrongSize = "the piece does not hold a value of the expected size"

// Unpack decompresses a value, and implements store.ValueFiles. Its error wraps
// wal.ErrCorrupt.
func (f *Files) Unpack(dst, packed []byte, size int) ([]byte, error) {
	dst = slices.Grow(dst, size)
	// With little capacity beyond size, the decoder's assembly never writes past the end, even
	// temporarily. That is 10% slower.
	value, err := f.decoder.DecodeAll(packed, dst[len(dst):])
	if err != nil || len(value) != size {
		return nil, fmt.Errorf("%w: %s", wal.ErrCorrupt, reasonWrongSize)
	}
	return append(dst, value...), nil // already in place, unless the decoder reallocated
}

// ReadPacked is like ReadExtent, but leaves a compressed value compressed. It implements
// store.ValueFiles.
func (f *Files) ReadPacked(
	p store.Extent, size int, base func() ([]byte, error),
) ([]byte, error) {
	frame, err := f.readFrame(p, nil)
	if err != nil {
		return nil, err
	}
	payload := frame[frameHeaderBytes:]
	switch frame[8] {
	case kindPlain:
		if len(payload) == size {
			return payload, nil
		}
	case kindCompressed:
		if len(payload) < size {
			return payload, nil
		}
	case kindDelta:
		if len(payload) < baseCRCBytes || base == nil {
			break
		}
		baseValue, err := base()
		if err != nil {
			return nil, err
		}
		if crc32.Checksum(baseValue, castagnoli) != order.Uint32(payload) {
			return nil, corrupt(p.File, p.Offset,
				"it is the difference from another value than the one that was found")
		}
		if value, err := applyDelta(payload[baseCRCBytes:], baseValue, size); err == nil {
			return value, nil
		}
	}
	return nil, corrupt(p.File, p.Offset, reasonWrongSize)
}

// readFrame reads the frame of a piece, into buffer if it is large enough.
func (f *Files) readFrame(p store.Extent, buffer []byte) ([]byte, error) {
	vf := f.find(p.File)
	if vf == nil {
		return nil, f.missingError(p)
	}
	if p.Offset < 0 || p.Bytes < frameHeaderBytes || p.Offset+int64(p.Bytes) > vf.bytes.Load() {
		return nil, corrupt(p.File, p.Offset, "the file ends before the piece does")
	}
	reads := f.inFlight.begin()
	defer reads.Add(-1)
	h, err := f.open(vf)
	if errors.Is(err, port.ErrNotExist) {
		return nil, f.missingError(p)
	}
	if err != nil {
		return nil, err
	}
	defer h.release()
	if cap(buffer) < int(p.Bytes) {
		buffer = make([]byte, p.Bytes)
	}
	frame := buffer[:p.Bytes]
	n, err := h.file.ReadAt(frame, p.Offset)
	switch {
	case n == len(frame):
	case err == nil || errors.Is(err, io.EOF):
		return nil, corrupt(p.File, p.Offset, "the file ends before the piece does")
	default:
		return nil, corrupt(p.File, p.Offset, err.Error())
	}
	if !(location{f.id, p.File, p.Offset}).intact(frame) {
		markDamaged.Hit()
		return nil, f.checksumError(h.file, p)
	}
	return frame, nil
}

func (f *Files) missingError(p store.Extent) error {
	if f.closed.Load() {
		return ErrClosed
	}
	markFileMissing.Hit()
	return corrupt(p.File, p.Offset, "the file is missing")
}

// checksumError explains a checksum mismatch. The file's header is read only here, so pieces stay
// readable if it is damaged.
func (f *Files) checksumError(file port.File, p store.Extent) error {
	var b [frameHeaderBytes + headerBytes]byte
	if _, err := file.ReadAt(b[:], 0); err == nil {
		h := b[frameHeaderBytes:]
		id := wal.Identity{Cluster: order.Uint64(h[16:]), Member: order.Uint64(h[24:])}
		switch {
		case !location{id, p.File, 0}.intact(b[:]) || string(h[:8]) != magic:
		case order.Uint32(h[8:]) != version:
			return fmt.Errorf("%w %d: %s", ErrFormat, order.Uint32(h[8:]), Name(p.File))
		case id != f.id:
			return corrupt(p.File, 0, "the file is another member's")
		}
	}
	return corrupt(p.File, p.Offset, "the checksum of the piece is wrong")
}
