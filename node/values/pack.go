package values

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/klauspost/compress/zstd"

	"github.com/detcd/detcd/mark"
)

const (
	// minPackBytes is the size from which on a value may be made smaller.
	minPackBytes = 64
	// windowBytes is how far back a compressed value may repeat itself. A larger one makes the encoder
	// hold more memory, and Kubernetes' objects not smaller.
	windowBytes = 128 << 10
)

// packer makes values smaller. It is for one caller at a time.
type packer struct {
	encoder   *zstd.Encoder // nil until there is work for it: it has half a megabyte
	decoder   *zstd.Decoder
	delta     deltaEncoder
	verifyBuf []byte
}

// newDecoder returns a decoder for any number of goroutines. It allocates no more than it is told
// to.
func newDecoder() (*zstd.Decoder, error) {
	d, err := zstd.NewReader(nil, zstd.WithDecoderLowmem(true), zstd.WithDecodeAllCapLimit(true),
		zstd.WithDecoderConcurrency(0)) // one for each processor; the default is four at most
	if err != nil {
		return nil, fmt.Errorf("values: %w", err)
	}
	return d, nil
}

func newEncoder() (*zstd.Encoder, error) {
	// The bytes have to be the same on every platform. The fastest level is plain Go, apart from
	// the comparison of bytes, and asks nothing of the machine it is on.
	return zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest),
		zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false),
		zstd.WithLowerEncoderMem(true), zstd.WithWindowSize(windowBytes))
}

// looksRandom reports whether a sample of a value has about as many different bytes as random data,
// and does not repeat. Such a value is encrypted or already compressed, and the encoder would search
// it in vain.
func looksRandom(value []byte) bool {
	// Of 256 random bytes, 162 differ, with a standard deviation of 5. Text has fewer than 100.
	const runs, runBytes, minDistinct = 16, 16, 148
	if len(value) < runs*runBytes {
		return false
	}
	var seen [256]byte
	step := len(value) / runs
	for i := range runs {
		for _, b := range value[i*step:][:runBytes] {
			seen[b] = 1
		}
	}
	if bytes.Count(seen[:], []byte{1}) < minDistinct {
		return false
	}
	return bytes.Count(value, value[len(value)/2:][:runBytes]) == 1
}

var markRoundTripFailed = mark.Staged("a value was made smaller and is another one then")

// append appends a value as it is to be stored, and says of what kind it is. What was made smaller
// is made large again and compared, before anybody relies on it.
func (p *packer) append(dst []byte, v Value) (_ []byte, kind byte, err error) {
	start, size := len(dst), len(v.KeyValue)
	if size < minPackBytes {
		return append(dst, v.KeyValue...), kindPlain, nil
	}
	if v.Like != nil {
		dst = order.AppendUint32(dst, crc32.Checksum(v.Like, castagnoli))
		// Whoever reads it has to read the other one, too. That has to be worth it: compressed,
		// most values have more than a tenth of their size.
		if delta, fits := p.delta.append(dst, v.KeyValue, v.Like, size/16+minPackBytes); fits {
			value, err := applyDelta(delta[len(dst):], v.Like, size)
			if err == nil && bytes.Equal(value, v.KeyValue) {
				return delta, kindDelta, nil
			}
			markRoundTripFailed.Hit()
		}
		dst = dst[:start]
	}
	if v.OnlyDifference {
		return dst, kindPlain, nil
	}
	if looksRandom(v.KeyValue) {
		return append(dst, v.KeyValue...), kindPlain, nil
	}
	if p.encoder == nil {
		if p.encoder, err = newEncoder(); err != nil {
			return nil, 0, fmt.Errorf("values: %w", err)
		}
	}
	// Without room for the worst case, the encoder would copy a large value again and again.
	dst = p.encoder.EncodeAll(v.KeyValue, slices.Grow(dst, p.encoder.MaxEncodedSize(size)))
	if len(dst)-start <= size-size/8 {
		if cap(p.verifyBuf) < size {
			p.verifyBuf = make([]byte, 0, size)
		}
		value, err := p.decoder.DecodeAll(dst[start:], p.verifyBuf[:0])
		if cap(p.verifyBuf) > writeBytes {
			p.verifyBuf = nil // one huge value must not keep its memory for ever
		}
		if err == nil && bytes.Equal(value, v.KeyValue) {
			return dst, kindCompressed, nil
		}
		markRoundTripFailed.Hit()
	}
	return append(dst[:start], v.KeyValue...), kindPlain, nil
}
