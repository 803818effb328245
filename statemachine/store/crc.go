package store

import "hash/crc32"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// UpdateCRC is crc32.Update with CRC-32C over the version's complete key-value. It reads no file.
func (v *Version) UpdateCRC(crc uint32) uint32 {
	if handle := v.handle(); handle != nil {
		return combineCRC(crc, handle.crc, int(handle.size))
	}
	return crc32.Update(crc, castagnoli, v.KV())
}

// combineCRC returns the CRC-32C of the concatenation of two byte strings, given their CRCs and the
// length of the second. HashKV therefore needs to read no external value.
//
// A CRC is a polynomial over GF(2). Appending n bytes multiplies it by x^(8n), modulo the CRC's
// polynomial (see zlib's crc32_combine).
func combineCRC(first, second uint32, secondBytes int) uint32 {
	for k := 0; secondBytes > 0; k, secondBytes = k+1, secondBytes>>1 {
		if secondBytes&1 != 0 {
			first = multiplyCRC(first, crcShifts[k])
		}
	}
	return first ^ second
}

// crcShifts[k] is x^(8·2^k).
var crcShifts = func() (s [32]uint32) {
	s[0] = 1 << (31 - 8) // bits are reflected: the highest is x^0
	for k := 1; k < len(s); k++ {
		s[k] = multiplyCRC(s[k-1], s[k-1])
	}
	return s
}()

// multiplyCRC multiplies two polynomials modulo that of CRC-32C.
func multiplyCRC(a, b uint32) (product uint32) {
	for bit := uint32(1 << 31); bit != 0; bit >>= 1 {
		if a&bit != 0 {
			product ^= b
		}
		if b&1 != 0 {
			b = b>>1 ^ crc32.Castagnoli
		} else {
			b >>= 1
		}
	}
	return product
}
