package archive

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/format"
)

// A log segment is a sequence of records. Each has a 4-byte length, its content, and a 4-byte
// CRC-32C of all contents so far, little-endian. So no damaged entry is ever applied.
//
//	first    "detcdlog", byte format.Archive, the object's name
//	entries  byte entry type, varint term, data; one for each index from First on
//	last     the state hash after the last entry, 8 bytes
const logMagic = "detcdlog"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// LogWriter writes a log segment.
type LogWriter struct {
	out    *bufio.Writer // errors are sticky
	crc    uint32
	object Object
	next   uint64
	header []byte
}

// NewLogWriter starts a segment, and writes its header.
func NewLogWriter(out io.Writer, o Object) *LogWriter {
	w := &LogWriter{out: bufio.NewWriter(out), object: o, next: o.First}
	// later writes return the error
	_ = w.writeRecord(append([]byte(logMagic), format.Archive), []byte(o.Name()))
	return w
}

func (w *LogWriter) writeRecord(header, body []byte) error {
	w.crc = crc32.Update(crc32.Update(w.crc, castagnoli, header), castagnoli, body)
	_ = w.writeUint32(uint32(len(header) + len(body)))
	_, _ = w.out.Write(header)
	_, _ = w.out.Write(body)
	return w.writeUint32(w.crc)
}

func (w *LogWriter) writeUint32(n uint32) error {
	_, err := w.out.Write(binary.LittleEndian.AppendUint32(w.out.AvailableBuffer(), n))
	return err
}

// ErrOutOfOrder means that a segment would lack an entry.
var ErrOutOfOrder = errors.New("archive: entries are missing")

// Next returns the index that Add expects next.
func (w *LogWriter) Next() uint64 { return w.next }

// Add writes the next entry.
func (w *LogWriter) Add(e *raftpb.Entry) error {
	if e.GetIndex() != w.next {
		return fmt.Errorf("%w: found entry %d, expected %d", ErrOutOfOrder, e.GetIndex(), w.next)
	}
	w.next++
	w.header = binary.AppendUvarint(append(mark.Recycle(w.header), byte(e.GetType())), e.GetTerm())
	return w.writeRecord(w.header, e.GetData())
}

// End completes the segment with the state hash after its last entry.
func (w *LogWriter) End(stateHash uint64) error {
	if w.next != w.object.Index+1 {
		return fmt.Errorf("%w: they end before %d", ErrOutOfOrder, w.next)
	}
	// Flush returns the error
	_ = w.writeRecord(binary.LittleEndian.AppendUint64(nil, stateHash), nil)
	return w.out.Flush()
}

// ReadLog calls visit for each entry of a segment, after verifying its checksum, and returns the
// final state hash. It stops if visit fails. Corruption is reported as port.ErrObjectCorrupt.
func ReadLog(in io.Reader, o Object, visit func(*raftpb.Entry) error) (uint64, error) {
	r := recordReader{in: bufio.NewReader(in)}
	if err := r.readHeader(o); err != nil {
		return 0, err
	}
	for index := o.First; index <= o.Index; index++ {
		b, err := r.next()
		if err != nil {
			return 0, fmt.Errorf("entry %d: %w", index, err)
		}
		term, n := binary.Uvarint(b[1:])
		if n <= 0 {
			return 0, corruptf("entry %d has no term", index)
		}
		e := &raftpb.Entry{Index: new(index), Term: &term, Type: raftpb.EntryType(b[0]).Enum(),
			Data: b[1+n:]}
		if err := visit(e); err != nil {
			return 0, err
		}
	}
	b, err := r.next()
	if err != nil {
		return 0, err
	}
	// Reading to EOF also lets the bucket run its own integrity checks.
	if _, err := r.in.ReadByte(); err == nil || len(b) != 8 {
		return 0, corruptf("it does not end with entry %d", o.Index)
	} else if err != io.EOF {
		return 0, err
	}
	return binary.LittleEndian.Uint64(b), nil
}

func corruptf(text string, args ...any) error {
	return fmt.Errorf("%w: %s", port.ErrObjectCorrupt, fmt.Sprintf(text, args...))
}

// recordReader reads the output of LogWriter.writeRecord.
type recordReader struct {
	in  *bufio.Reader
	crc uint32
}

func (r *recordReader) readHeader(o Object) error {
	b, err := r.next()
	if err != nil {
		return err
	}
	rest, ok := bytes.CutPrefix(b, []byte(logMagic))
	switch {
	case !ok || len(rest) == 0:
		return corruptf("not a detcd log object")
	case rest[0] != format.Archive:
		return fmt.Errorf("the backup has format %d, but this build reads format %d: use a newer "+
			"detcdutl", rest[0], format.Archive)
	case string(rest[1:]) != o.Name():
		return corruptf("it was written as %s", rest[1:])
	}
	return nil
}

// next returns the content of the next record, which is never empty.
func (r *recordReader) next() ([]byte, error) {
	b, err := r.readFull(4)
	if err != nil {
		return nil, err
	}
	n := int64(binary.LittleEndian.Uint32(b))
	if n == 0 || n > port.MaxMessageBytes {
		return nil, corruptf("invalid record length %d", n)
	}
	if b, err = r.readFull(n + 4); err != nil {
		return nil, err
	}
	r.crc = crc32.Update(r.crc, castagnoli, b[:n])
	if r.crc != binary.LittleEndian.Uint32(b[n:]) {
		return nil, corruptf("checksum mismatch")
	}
	return b[:n:n], nil
}

// readFull reads n bytes. It grows the buffer gradually, because a corrupt length may be huge.
func (r *recordReader) readFull(n int64) ([]byte, error) {
	const chunkBytes = 4 << 20
	b := make([]byte, 0, min(n, chunkBytes))
	for int64(len(b)) < n {
		if len(b) == cap(b) {
			b = append(make([]byte, 0, min(n, 2*int64(len(b)))), b...)
		}
		got, err := r.in.Read(b[len(b):cap(b)])
		if b = b[:len(b)+got]; err == io.EOF && int64(len(b)) < n {
			return nil, corruptf("it is truncated")
		} else if err != nil && err != io.EOF {
			return nil, err
		}
	}
	return b, nil
}
