package values

import (
	"hash/crc32"

	"github.com/detcd/detcd/node/storage/wal"
)

const (
	frameHeaderBytes = 9
	headerBytes      = 40 // payload of a header

	baseCRCBytes = 4 // payload of a delta before its operations

	kindHeader     = 1
	kindPlain      = 2
	kindCompressed = 3
	kindDelta      = 4
)

// location identifies the position of a frame, which is part of its checksum.
type location struct {
	id     wal.Identity
	number uint32
	offset int64
}

// checksum returns the CRC of a frame, excluding its CRC field.
func (l location) checksum(frame []byte) uint32 {
	var salt [32]byte
	order.PutUint64(salt[:], l.id.Cluster)
	order.PutUint64(salt[8:], l.id.Member)
	order.PutUint64(salt[16:], uint64(l.number))
	order.PutUint64(salt[24:], uint64(l.offset))
	return crc32.Update(crc32.Checksum(salt[:], castagnoli), castagnoli, frame[4:])
}

// seal fills in the header of a frame whose payload is complete.
func (l location) seal(frame []byte, kind byte) {
	order.PutUint32(frame[4:], uint32(len(frame)-frameHeaderBytes))
	frame[8] = kind
	order.PutUint32(frame, l.checksum(frame))
}

// intact reports whether frame has the right length and checksum for this location.
func (l location) intact(frame []byte) bool {
	return len(frame) >= frameHeaderBytes &&
		uint64(order.Uint32(frame[4:])) == uint64(len(frame)-frameHeaderBytes) &&
		order.Uint32(frame) == l.checksum(frame)
}

// appendHeader appends the first frame of a file.
func appendHeader(b []byte, id wal.Identity, number uint32) []byte {
	start := len(b)
	b = append(b, make([]byte, frameHeaderBytes)...)
	b = append(b, magic...)
	b = order.AppendUint32(b, version)
	b = order.AppendUint32(b, 0)
	for _, v := range [...]uint64{id.Cluster, id.Member, uint64(number)} {
		b = order.AppendUint64(b, v)
	}
	location{id, number, 0}.seal(b[start:], kindHeader)
	return b
}
