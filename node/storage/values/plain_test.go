package values

import (
	"testing"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
)

// diskWithSpace reports a fixed amount of free space.
type diskWithSpace struct {
	port.Disk
	free int64
}

func (d diskWithSpace) FreeSpace() (int64, error) { return d.free, nil }

// A user who has sized a small disk for compressed values must not run out of space.
func TestWrite_CompressesOnceTheFilesOrTheDiskRequireIt(t *testing.T) {
	const size = 10_000
	for _, c := range []struct {
		plainBytes, free int64
		plainValues      int
	}{
		{0, 1 << 30, 0},
		{10 * size, 1 << 30, 10},
		{1 << 30, ampleSpaceFactor * 5 * size, 5},
	} {
		f, err := Open(diskWithSpace{world.NewDisk(), c.free}, testID,
			Options{PlainBytes: c.plainBytes, FileBytes: 3 * size})
		must(t, err)
		for i := range 20 {
			value := text(size, uint32(i))
			p := writeOne(t, f, value)
			expect(t, f, p, value)
			if plain := p.Bytes > size; plain != (i < c.plainValues) {
				t.Errorf("%+v: value %d takes %d bytes", c, i, p.Bytes)
			}
		}
	}
}
