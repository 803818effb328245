package transfer

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/zstd"

	"github.com/detcd/detcd/internal/mark"
)

// Each chunk of a compressed stream is an independent zstd frame, unless it has uncompressedTag. A
// frame decompresses to at most maxContentBytes, which bounds a follower's memory for any sender.
//
// A frame per chunk makes a stream of Kubernetes objects 1% larger than a single frame.

const (
	// maxContentBytes is part of the format: a later build may send less, never more.
	maxContentBytes = 2 << 20
	// windowBytes is the zstd window. A larger one costs memory, and saves nothing for objects of a
	// few KB.
	windowBytes = 128 << 10
	// frameOverhead exceeds the bytes that a frame or block adds to incompressible content.
	frameOverhead = 32
	// An uncompressed chunk begins with uncompressedTag, unlike any zstd frame, and a CRC.
	uncompressedTag, uncompressedHeaderBytes = 0, 1 + 4
)

// compressStepBytes is the most input that is compressed between checks of the chunk's size.
var compressStepBytes = mark.NewThreshold("transfer.compressStepBytes", 64, 32<<10)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// sealUncompressed fills in the header of an uncompressed chunk.
func sealUncompressed(data []byte) []byte {
	data[0] = uncompressedTag
	crc := crc32.Checksum(data[uncompressedHeaderBytes:], castagnoli)
	binary.LittleEndian.PutUint32(data[1:], crc)
	return data
}

// compressor compresses a state.
//
// Its output must be identical on every platform: simulator runs are compared across platforms, and
// depend on message sizes. TestPacker_SameOnEveryPlatform checks that.
type compressor struct {
	chunkBytes int
	encoder    *zstd.Encoder
	raw        []byte       // input buffer
	compressed bytes.Buffer // the chunk so far
	mayRead    func() bool  // unless nil, it ends a chunk early by returning false
}

func newCompressor(chunkBytes int) *compressor {
	encoder, err := zstd.NewWriter(nil,
		zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(windowBytes),
		zstd.WithLowerEncoderMem(true),
		zstd.WithEncoderConcurrency(1), // no goroutines
		zstd.WithZeroFrames(true))      // empty content also yields a frame
	if err != nil {
		// The options are constants.
		panic(fmt.Sprintf("transfer: invalid encoder options: %v", err))
	}
	raw := make([]byte, min(max(1, chunkBytes/8), compressStepBytes.Get()))
	return &compressor{chunkBytes: chunkBytes, raw: raw, encoder: encoder}
}

// next returns a chunk's data and its uncompressed size. The data is at most chunkBytes long,
// unless chunkBytes is tiny.
func (c *compressor) next(state io.Reader) (data []byte, n int, err error) {
	c.compressed.Reset()
	c.encoder.Reset(&c.compressed)
	for more := true; more && err == nil; {
		var k int
		k, err = fill(state, c.raw)
		n += k
		_, _ = c.encoder.Write(c.raw[:k]) // writes to a bytes.Buffer cannot fail
		_ = c.encoder.Flush()
		more = c.hasSpace(n) && (c.mayRead == nil || c.mayRead())
	}
	_ = c.encoder.Close()
	return bytes.Clone(c.compressed.Bytes()), n, err
}

// hasSpace reports whether a chunk with n bytes of content can take another step, even an
// incompressible one.
func (c *compressor) hasSpace(n int) bool {
	return c.compressed.Len()+len(c.raw)+frameOverhead <= c.chunkBytes && n+len(c.raw) <= maxContentBytes
}

type decompressor struct {
	decoder *zstd.Decoder
	content []byte
}

func newDecompressor() *decompressor {
	decoder, err := zstd.NewReader(nil,
		zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
		zstd.WithDecoderMaxMemory(maxContentBytes), zstd.WithDecoderMaxWindow(maxContentBytes))
	if err != nil {
		// The options are constants.
		panic(fmt.Sprintf("transfer: invalid decoder options: %v", err))
	}
	return &decompressor{decoder: decoder}
}

// errDamaged means that a chunk cannot be decompressed.
var errDamaged = errors.New("a chunk of the snapshot is damaged")

// decompress returns a chunk's content, which is valid until the next call.
func (d *decompressor) decompress(data []byte) ([]byte, error) {
	if len(data) == 0 {
		return nil, errDamaged // the decoder would accept empty input
	}
	if data[0] == uncompressedTag && len(data) >= uncompressedHeaderBytes {
		content := data[uncompressedHeaderBytes:]
		if crc32.Checksum(content, castagnoli) != binary.LittleEndian.Uint32(data[1:]) {
			return nil, errDamaged
		}
		return content, nil
	}
	content, err := d.decoder.DecodeAll(data, mark.Recycle(d.content))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errDamaged, err)
	}
	d.content = content
	return content, nil
}
