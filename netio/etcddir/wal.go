package etcddir

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	detcdwal "github.com/detcd/detcd/node/storage/wal"
)

// etcdWAL is etcd's WAL after one of its snapshots. It follows the rules of etcd's ReadAll, but
// streams the entries: there may be 100,000, with their values.
type etcdWAL struct {
	paths      []string
	startIndex uint64
	end        detcdwal.LogEnd
	// committed is the commit index of the last hard state.
	committed uint64
	// liveRecords has, for each entry after startIndex, the number of its last record. Earlier
	// records were overwritten by another leader.
	liveRecords []int
}

// openWAL scans the WAL once, and also returns its metadata record.
func openWAL(dir string, start *walpb.Snapshot) (w *etcdWAL, metadata []byte, err error) {
	w = &etcdWAL{startIndex: start.GetIndex()}
	w.end = detcdwal.LogEnd{Index: start.GetIndex(), Term: start.GetTerm()}
	w.paths, err = segmentsAfter(dir, w.startIndex)
	if err != nil {
		return nil, nil, err
	}
	err = w.visitRecords(func(number int, r *walpb.Record) error {
		switch r.GetType() {
		case wal.MetadataType:
			if metadata != nil && !bytes.Equal(metadata, r.GetData()) {
				return wal.ErrMetadataConflict
			}
			metadata = r.GetData()
		case wal.EntryType:
			e := &raftpb.Entry{}
			if err := proto.Unmarshal(r.GetData(), e); err != nil || e.GetIndex() <= w.startIndex {
				return err
			}
			if e.GetIndex() > w.end.Index+1 {
				return fmt.Errorf("unexpected entry %d after entry %d", e.GetIndex(), w.end.Index)
			}
			w.liveRecords = append(w.liveRecords[:e.GetIndex()-w.startIndex-1], number)
			w.end = detcdwal.LogEnd{Index: e.GetIndex(), Term: e.GetTerm()}
		case wal.StateType:
			state := &raftpb.HardState{}
			err := proto.Unmarshal(r.GetData(), state)
			w.committed = state.GetCommit()
			return err
		case wal.SnapshotType:
		default:
			return fmt.Errorf("unexpected record type %d", r.GetType())
		}
		return nil
	})
	return w, metadata, err
}

// segmentsAfter returns the segments with the entries after index.
func segmentsAfter(dir string, index uint64) (paths []string, err error) {
	names, err := fileutil.ReadDir(dir, fileutil.WithExt(".wal"))
	if err != nil {
		return nil, err
	}
	var next uint64
	var missing bool
	for _, name := range names {
		var number, first uint64
		if _, err := fmt.Sscanf(name, "%016x-%016x.wal", &number, &first); err != nil {
			continue // etcd skips it too
		}
		switch {
		case first <= index:
			paths, missing = []string{filepath.Join(dir, name)}, false
		case paths != nil:
			paths, missing = append(paths, filepath.Join(dir, name)), missing || number != next
		}
		next = number + 1
	}
	if paths == nil || missing {
		return nil, fmt.Errorf("the WAL file with the entries after entry %d is missing", index)
	}
	return paths, nil
}

// visitEntries visits the entries after an index, in order.
func (w *etcdWAL) visitEntries(after uint64, visit func(*raftpb.Entry) error) error {
	wanted := w.liveRecords[after-w.startIndex:]
	return w.visitRecords(func(number int, r *walpb.Record) error {
		if _, found := slices.BinarySearch(wanted, number); !found {
			return nil
		}
		e := &raftpb.Entry{}
		if err := proto.Unmarshal(r.GetData(), e); err != nil {
			return err
		}
		return visit(e)
	})
}

// visitRecords visits all but the CRC records. A torn write ends the WAL.
func (w *etcdWAL) visitRecords(visit func(number int, r *walpb.Record) error) (err error) {
	number, crc := 0, uint32(0)
	for i, path := range w.paths {
		crc, err = readSegment(path, crc, func(r *walpb.Record) error {
			number++
			return visit(number, r)
		})
		switch {
		case !errors.Is(err, errTorn):
		case i == len(w.paths)-1:
			return nil
		default: // etcd fsyncs a segment before it starts the next
			return fmt.Errorf("%s is damaged: %w, and it is not the last WAL file. Use another "+
				"member's data directory, or a backup", filepath.Base(path), err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

var errTorn = errors.New("incomplete record")

// readSegment visits one segment's records. It takes the running CRC before the segment (0 if there
// is none), and returns the one after it.
func readSegment(path string, crc uint32, visit func(*walpb.Record) error) (uint32, error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close() // read-only
	decoder, r := wal.NewDecoder(fileutil.NewFileReader(f)), &walpb.Record{}
	decoder.UpdateCRC(crc)
	for {
		switch err := decoder.Decode(r); {
		case errors.Is(err, io.EOF):
			return decoder.LastCRC(), nil
		case errors.Is(err, io.ErrUnexpectedEOF):
			return 0, fmt.Errorf("%w at offset %d", errTorn, decoder.LastOffset())
		case err != nil:
			return 0, err
		case r.GetType() != wal.CrcType:
			if err := visit(r); err != nil {
				return 0, err
			}
		case decoder.LastCRC() != 0 && r.Validate(decoder.LastCRC()) != nil:
			return 0, wal.ErrCRCMismatch
		default:
			decoder.UpdateCRC(r.GetCrc())
		}
	}
}
