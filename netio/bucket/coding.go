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
	// windowBytes is how far back compression looks: it is what an upload costs in memory.
	windowBytes = 512 << 10
	// windowMost is enough for an object that somebody has compressed anew with the program zstd.
	windowMost = 8 << 20
	// frameLeast is the size of a frame of Zstandard that holds nothing.
	frameLeast = 9
)

// encode compresses and encrypts what write writes, all in the caller's goroutine.
func (k keys) encode(to io.Writer, f form, write func(io.Writer) error) error {
	var layers []io.Closer // the outermost first
	if f.encrypted {
		w, err := age.Encrypt(to, k.recipients...)
		if err != nil {
			return err
		}
		to, layers = w, append(layers, w)
	}
	if f.compressed {
		w, err := zstd.NewWriter(to, zstd.WithEncoderLevel(zstd.SpeedFastest),
			zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(windowBytes),
			zstd.WithLowerEncoderMem(true), zstd.WithZeroFrames(true))
		if err != nil {
			return err
		}
		to, layers = w, append(layers, w)
	}
	err := write(to)
	for i := len(layers) - 1; i >= 0 && err == nil; i-- {
		err = layers[i].Close()
	}
	return err
}

// decode undoes encode. It closes stored if it fails.
func (k keys) decode(stored io.ReadCloser, f form) (io.ReadCloser, error) {
	d := &decoder{stored: stored, fetched: source{from: stored}}
	d.from = &d.fetched
	var err error
	if f.encrypted {
		if len(k.identities) == 0 {
			_ = d.Close()
			return nil, k.lacking()
		}
		d.from, err = age.Decrypt(d.from, k.identities...)
		if _, wrong := errors.AsType[*age.NoIdentityMatchError](err); wrong {
			_ = d.Close()
			return nil, k.lacking()
		}
	}
	if err == nil && f.compressed {
		d.packed.from = d.from
		d.zstd, err = zstd.NewReader(&d.packed, zstd.WithDecoderConcurrency(1),
			zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(windowMost))
		d.from = d.zstd
	}
	if err != nil {
		_ = d.Close()
		return nil, d.blame(err)
	}
	return d, nil
}

// source remembers whether a layer has failed. To those above, a connection that breaks looks like
// an object that is cut short.
type source struct {
	from  io.Reader
	bytes int64
	err   error
}

func (s *source) Read(p []byte) (int, error) {
	if s.err != nil {
		return 0, s.err
	}
	n, err := s.from.Read(p)
	s.bytes += int64(n)
	if err != io.EOF {
		s.err = err
	}
	return n, err
}

type decoder struct {
	stored  io.Closer
	fetched source
	packed  source // what zstd reads
	zstd    *zstd.Decoder
	from    io.Reader
	err     error
}

func (d *decoder) Read(p []byte) (n int, err error) {
	if d.err != nil {
		return 0, d.err
	}
	n, err = d.from.Read(p)
	if err == io.EOF && d.zstd != nil && (d.packed.bytes < frameLeast || d.packed.err != nil) {
		err = io.ErrUnexpectedEOF // zstd takes this for the end where a frame would begin
	}
	if err != nil && (err != io.EOF || d.fetched.err != nil) {
		err = d.blame(err)
	}
	d.err = err
	return n, err
}

// blame does not wrap err, lest a caller take it for the end of the object.
func (d *decoder) blame(err error) error {
	if d.fetched.err != nil {
		return d.fetched.err
	}
	return fmt.Errorf("%w: %.200q", port.ErrGarbled, err.Error())
}

func (d *decoder) Close() error {
	if d.zstd != nil {
		d.zstd.Close()
	}
	d.err = errors.New("the object is closed")
	return d.stored.Close()
}
