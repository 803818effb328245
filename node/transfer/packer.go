package transfer

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
)

// The data of a chunk of a compressed stream is one zstd frame, which needs no other chunk to be
// read. It stands for maxContentBytes bytes of the state at most. So a follower knows how much memory a
// chunk takes, whoever has made it.
//
// With a frame for each chunk, a stream of Kubernetes' objects is 1 % larger than with one for all.

const (
	// maxContentBytes is part of the format: a later build may send less, never more.
	maxContentBytes = 2 << 20
	// windowBytes is how far back the encoder looks. More takes memory, and saves nothing among
	// objects of some KB.
	windowBytes = 128 << 10
	// compressStepBytes is how much is compressed at once, at most. After each time the packer knows how large
	// the chunk is.
	compressStepBytes = 32 << 10
	// frameOverhead is more than what a frame adds to content that can't be compressed, or a block.
	frameOverhead = 32
)

// compressor compresses a state.
//
// What it makes is the same on every platform: the simulator's runs are compared between platforms,
// and the size of a message has a part in them. TestPacker_SameOnEveryPlatform holds it to that.
type compressor struct {
	chunkBytes int
	encoder    *zstd.Encoder
	raw        []byte       // read, and not compressed yet
	compressed bytes.Buffer // the chunk so far
}

func newCompressor(chunkBytes int) *compressor {
	encoder, err := zstd.NewWriter(nil,
		zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(windowBytes),
		zstd.WithLowerEncoderMem(true),
		zstd.WithEncoderConcurrency(1), // no goroutines
		zstd.WithZeroFrames(true))      // no content is a frame, too
	if err != nil {
		panic(fmt.Sprintf("transfer: the encoder refuses its options: %v", err)) // constants
	}
	raw := make([]byte, min(max(1, chunkBytes/8), compressStepBytes))
	return &compressor{chunkBytes: chunkBytes, raw: raw, encoder: encoder}
}

// next returns the data of a chunk, and how much of the state it stands for. It has chunkBytes at
// most, unless these are very few.
func (p *compressor) next(state io.Reader) (data []byte, n int, err error) {
	p.compressed.Reset()
	p.encoder.Reset(&p.compressed)
	for more := true; more && err == nil; more = p.hasSpace(n) {
		var k int
		k, err = fill(state, p.raw)
		n += k
		_, _ = p.encoder.Write(p.raw[:k]) // a buffer takes all
		_ = p.encoder.Flush()
	}
	_ = p.encoder.Close()
	return bytes.Clone(p.compressed.Bytes()), n, err
}

// hasSpace says whether a chunk that stands for n bytes has room for more, even if they can't be compressed.
func (p *compressor) hasSpace(n int) bool {
	return p.compressed.Len()+len(p.raw)+frameOverhead <= p.chunkBytes && n+len(p.raw) <= maxContentBytes
}

// decompressor undoes what a packer does.
type decompressor struct {
	decoder *zstd.Decoder
	content []byte
}

func newDecompressor() *decompressor {
	decoder, err := zstd.NewReader(nil,
		zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
		zstd.WithDecoderMaxMemory(maxContentBytes), zstd.WithDecoderMaxWindow(maxContentBytes))
	if err != nil {
		panic(fmt.Sprintf("transfer: the decoder refuses its options: %v", err)) // constants
	}
	return &decompressor{decoder: decoder}
}

// errDamaged is about a chunk that is not what any sender makes.
var errDamaged = errors.New("a chunk of the snapshot is damaged")

// decompress returns what a chunk's data stands for. It is valid until the next call.
func (u *decompressor) decompress(data []byte) ([]byte, error) {
	if len(data) == 0 {
		return nil, errDamaged // to the decoder it is no frame, and no error
	}
	content, err := u.decoder.DecodeAll(data, u.content[:0])
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errDamaged, err)
	}
	u.content = content
	return content, nil
}
