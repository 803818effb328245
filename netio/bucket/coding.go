package bucket

import (
	"errors"
	"fmt"
	"io"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"

	"github.com/detcd/detcd/node/port"
)

const (
	// windowBytes is the compression window, which sets an upload's memory use.
	windowBytes = 512 << 10
	// maxWindowBytes is enough for an object that was recompressed with the zstd tool.
	maxWindowBytes = 8 << 20
	// minFrameBytes is the size of an empty Zstandard frame.
	minFrameBytes = 9
)

// encode compresses and encrypts the output of write, in the caller's goroutine.
func (k keyring) encode(dst io.Writer, f objectFormat, write func(io.Writer) error) error {
	var layers []io.Closer // outermost first
	if f.encrypted {
		w, err := age.Encrypt(dst, k.recipients...)
		if err != nil {
			return err
		}
		dst, layers = w, append(layers, w)
	}
	if f.compressed {
		w, err := zstd.NewWriter(dst, zstd.WithEncoderLevel(zstd.SpeedFastest),
			zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(windowBytes),
			zstd.WithLowerEncoderMem(true), zstd.WithZeroFrames(true))
		if err != nil {
			return err
		}
		dst, layers = w, append(layers, w)
	}
	err := write(dst)
	for i := len(layers) - 1; i >= 0 && err == nil; i-- {
		err = layers[i].Close()
	}
	return err
}

// decode reverses encode. It closes stored on failure.
func (k keyring) decode(stored io.ReadCloser, f objectFormat) (io.ReadCloser, error) {
	d := &decoder{stored: stored, raw: stickyReader{r: stored}}
	d.r = &d.raw
	var err error
	if f.encrypted {
		if len(k.identities) == 0 {
			_ = d.Close()
			return nil, k.missingKeyError()
		}
		d.r, err = age.Decrypt(d.r, k.identities...)
		if _, noMatch := errors.AsType[*age.NoIdentityMatchError](err); noMatch {
			_ = d.Close()
			return nil, k.missingKeyError()
		}
	}
	if err == nil && f.compressed {
		d.compressed.r = d.r
		d.zstd, err = zstd.NewReader(&d.compressed, zstd.WithDecoderConcurrency(1),
			zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxWindowBytes))
		d.r = d.zstd
	}
	if err != nil {
		_ = d.Close()
		return nil, d.classifyError(err)
	}
	return d, nil
}

// stickyReader records a layer's read error. To the layers above, a broken connection looks like a
// truncated object.
type stickyReader struct {
	r     io.Reader
	bytes int64
	err   error
}

func (s *stickyReader) Read(p []byte) (int, error) {
	if s.err != nil {
		return 0, s.err
	}
	n, err := s.r.Read(p)
	s.bytes += int64(n)
	if err != io.EOF {
		s.err = err
	}
	return n, err
}

type decoder struct {
	stored     io.Closer
	raw        stickyReader
	compressed stickyReader // zstd's input
	zstd       *zstd.Decoder
	r          io.Reader
	err        error
}

func (d *decoder) Read(p []byte) (n int, err error) {
	if d.err != nil {
		return 0, d.err
	}
	n, err = d.r.Read(p)
	if err == io.EOF && d.zstd != nil && (d.compressed.bytes < minFrameBytes || d.compressed.err != nil) {
		err = io.ErrUnexpectedEOF // zstd reports EOF at a frame boundary
	}
	if err != nil && (err != io.EOF || d.raw.err != nil) {
		err = d.classifyError(err)
	}
	d.err = err
	return n, err
}

// classifyError returns the download's error, if any, or else port.ErrObjectCorrupt. It does not
// wrap err, which a caller could mistake for EOF.
func (d *decoder) classifyError(err error) error {
	if d.raw.err != nil {
		return d.raw.err
	}
	return fmt.Errorf("%w: %.200q", port.ErrObjectCorrupt, err.Error())
}

func (d *decoder) Close() error {
	if d.zstd != nil {
		d.zstd.Close()
	}
	d.err = errors.New("the object is closed")
	return d.stored.Close()
}
