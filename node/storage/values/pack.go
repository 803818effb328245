package values

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/klauspost/compress/zstd"

	"github.com/detcd/detcd/internal/mark"
)

const (
	// minPackBytes is the minimum size for compression or delta encoding.
	minPackBytes = 64
	// windowBytes is the zstd window. A larger one costs memory, and does not shrink Kubernetes
	// objects further.
	windowBytes = 128 << 10
)

// packer compresses or delta-encodes values. It is not safe for concurrent use.
type packer struct {
	encoder   *zstd.Encoder // created lazily, as it takes half a megabyte
	decoder   *zstd.Decoder
	delta     deltaEncoder
	verifyBuf []byte
}

// newDecoder returns a decoder that is safe for concurrent use. Its output is limited to the
// destination's capacity.
func newDecoder() (*zstd.Decoder, error) {
	d, err := zstd.NewReader(nil, zstd.WithDecoderLowmem(true), zstd.WithDecodeAllCapLimit(true),
		zstd.WithDecoderConcurrency(0)) // one per CPU; the default is at most four
	if err != nil {
		return nil, fmt.Errorf("values: %w", err)
	}
	return d, nil
}

func newEncoder() (*zstd.Encoder, error) {
	// The output must be identical on every platform. The fastest level is plain Go, apart from
	// byte comparison, and does not depend on the machine.
	return zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest),
		zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false),
		zstd.WithLowerEncoderMem(true), zstd.WithWindowSize(windowBytes))
}

// looksRandom reports whether a sample of value has about as many distinct bytes as random data,
// and does not repeat. Such a value is encrypted or already compressed, so compressing it wastes
// time.
func looksRandom(value []byte) bool {
	// 256 random bytes have 162 distinct values (standard deviation 5). Text has fewer than 100.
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

var markRoundTripFailed = mark.Staged("a compressed or delta-encoded value fails verification")

// append appends the stored form of a value, and returns its kind. It verifies a delta or
// compressed form by decoding it.
func (p *packer) append(dst []byte, v Value) (_ []byte, kind byte, err error) {
	start, size := len(dst), len(v.KeyValue)
	if size < minPackBytes {
		return append(dst, v.KeyValue...), kindPlain, nil
	}
	if v.DeltaBase != nil {
		dst = order.AppendUint32(dst, crc32.Checksum(v.DeltaBase, castagnoli))
		// Reading a delta also reads its base, so it must save a lot. Most values compress to more
		// than a tenth of their size.
		if delta, fits := p.delta.append(dst, v.KeyValue, v.DeltaBase, size/16+minPackBytes); fits {
			value, err := applyDelta(delta[len(dst):], v.DeltaBase, size)
			if err == nil && bytes.Equal(value, v.KeyValue) {
				return delta, kindDelta, nil
			}
			markRoundTripFailed.Hit()
		}
		dst = dst[:start]
	}
	if v.DeltaOnly {
		return dst, kindPlain, nil
	}
	if looksRandom(v.KeyValue) {
		return append(dst, v.KeyValue...), kindPlain, nil
	}
	if p.encoder == nil {
		p.encoder, err = newEncoder()
		if err != nil {
			return nil, 0, fmt.Errorf("values: %w", err)
		}
	}
	// Without worst-case capacity, the encoder would copy a large value repeatedly.
	dst = p.encoder.EncodeAll(v.KeyValue, slices.Grow(dst, p.encoder.MaxEncodedSize(size)))
	if len(dst)-start <= size-size/8 {
		if cap(p.verifyBuf) < size {
			p.verifyBuf = make([]byte, 0, size)
		}
		value, err := p.decoder.DecodeAll(dst[start:], p.verifyBuf[:0])
		if cap(p.verifyBuf) > writeBufferBytes.Get() {
			p.verifyBuf = nil // do not retain the buffer of a huge value
		}
		if err == nil && bytes.Equal(value, v.KeyValue) {
			return dst, kindCompressed, nil
		}
		markRoundTripFailed.Hit()
	}
	return append(dst[:start], v.KeyValue...), kindPlain, nil
}
