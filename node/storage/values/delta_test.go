package values

import (
	"bytes"
	"encoding/binary"
	"testing"
)

// A new status has other times, and is as long as the last one, or nearly.
func TestDifference_OfANewStatusIsSmall(t *testing.T) {
	base := text(24<<10, 1)
	replaced := bytes.Clone(base)
	for _, at := range []int{3, 500, 9000, 24<<10 - 5} {
		copy(replaced[at:], "xyz")
	}
	longer := append([]byte("ab"), replaced...)
	longer = append(longer[:12000], append([]byte("and some more"), longer[12003:]...)...)
	swapped := append(bytes.Clone(base[12<<10:]), base[:12<<10]...)
	for name, c := range map[string]struct {
		value []byte
		most  int
	}{
		"equal":    {base, 10},
		"replaced": {replaced, 50},
		"longer":   {longer, 120},
		"shorter":  {base[5 : 20<<10], 30},
		"swapped":  {swapped, 60},
		"empty":    {nil, 0},
	} {
		var d deltaEncoder
		got, fits := d.append([]byte("before"), c.value, base, 1<<20)
		got = bytes.TrimPrefix(got, []byte("before"))
		if !fits || len(got) > c.most {
			t.Errorf("%s: %d bytes", name, len(got))
		}
		back, err := applyDelta(got, base, len(c.value))
		if err != nil || !bytes.Equal(back, c.value) {
			t.Errorf("%s: %d bytes back, %v", name, len(back), err)
		}
	}
}

func TestDifference_GivesUpWhereItSavesLittle(t *testing.T) {
	var d deltaEncoder
	a, b := noise(20<<10, 1), noise(20<<10, 2)
	if got, fits := d.append(nil, a, b, 1000); fits || len(got) > 1000 {
		t.Errorf("%d bytes, fits %v", len(got), fits)
	}
	if got, fits := d.append(nil, a, b, 21<<10); !fits {
		t.Errorf("%d bytes", len(got))
	}
}

// noise is a value that can't be made smaller.
func noise(n int, seed uint64) []byte {
	b := make([]byte, n)
	for i := range b {
		seed ^= seed << 13
		seed ^= seed >> 7
		seed ^= seed << 17
		b[i] = byte(seed >> 20)
	}
	return b
}

func TestResolve_RefusesWhatNoValueHas(t *testing.T) {
	base := []byte("0123456789")
	step := func(inserted string, length, copied uint64, moved int64) []byte {
		b := append(binary.AppendUvarint(nil, length), inserted...)
		return binary.AppendVarint(binary.AppendUvarint(b, copied), moved)
	}
	good := step("ab", 2, 4, 1) // ab, and 3456
	if got, err := applyDelta(good, base, 6); err != nil || string(got) != "ab3456" {
		t.Fatalf("%q, %v", got, err)
	}
	for name, bad := range map[string][]byte{
		"too long":               append(bytes.Clone(good), good...),
		"too short":              step("ab", 2, 3, 1),
		"nothing":                nil,
		"cut":                    good[:len(good)-1],
		"more inserted than is":  step("ab", 3, 3, 0),
		"inserted, a huge count": step("ab", 1<<63, 4, 0),
		"copied, a huge count":   step("ab", 2, 1<<63, 0),
		"before the base":        step("ab", 2, 4, -3),
		"behind the base":        step("ab", 2, 4, 5),
		"far before the base":    step("ab", 2, 4, -1<<63),
		"far behind the base":    step("ab", 2, 4, 1<<63-1),
		"endless number":         bytes.Repeat([]byte{0xff}, 20),
	} {
		if got, err := applyDelta(bad, base, 6); err == nil {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func FuzzDifference_AnyTwoValues(f *testing.F) {
	f.Add([]byte("one value, and another"), []byte("one value, or another"), 10)
	f.Add(text(500, 1), text(500, 2), 1000)
	f.Fuzz(func(t *testing.T, value, base []byte, limit int) {
		var d deltaEncoder
		got, fits := d.append(nil, value, base, min(max(limit, 0), 1<<20))
		if !fits {
			return
		}
		if back, err := applyDelta(got, base, len(value)); err != nil || !bytes.Equal(back, value) {
			t.Fatalf("%d bytes back of %d, %v", len(back), len(value), err)
		}
	})
}

func FuzzResolve_AnyBytes(f *testing.F) {
	var d deltaEncoder
	base := text(300, 1)
	seed, _ := d.append(nil, append([]byte("x"), base[7:]...), base, 1000)
	f.Add(seed, base, 294)
	f.Fuzz(func(t *testing.T, difference, base []byte, size int) {
		size = min(max(size, 0), 1<<20)
		got, err := applyDelta(difference, base, size)
		if err == nil && len(got) != size || cap(got) > size+size/4+64 {
			t.Fatalf("%d bytes with room for %d, wanted %d", len(got), cap(got), size)
		}
	})
}
