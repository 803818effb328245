package shipper

import (
	"cmp"
	"errors"
	"io"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/node/archive"
	"github.com/detcd/detcd/node/backup"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/raftlog"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
)

// This file has the contents of objects, as lanes write them into the bucket.

// logContent is committed entries. They are read back from the disk, a piece at a time.
type logContent struct {
	object    archive.Object
	stateHash uint64
	// reader goes on where it has stopped, but needs the entries' terms. It is nil where raft has
	// forgotten these, as after a restart: then the segments on the disk are read from their start.
	reader    *wal.EntryReader
	terms     func(index uint64) uint64
	readBytes int64
	log       *raftlog.Log
}

// unreadError says that entries can't be had from the log. It is no fault of the bucket.
type unreadError struct{ error }

var errAllRead = errors.New("all entries are read")

func (c *logContent) write(to io.Writer) error {
	w := archive.NewLogWriter(to, c.object)
	var unwritten error
	err := c.read(func(e *raftpb.Entry) error {
		if unwritten = w.Add(e); unwritten == nil && e.GetIndex() == c.object.Index {
			return errAllRead
		}
		return unwritten
	})
	switch {
	case errors.Is(err, errAllRead):
		return w.End(c.stateHash)
	case unwritten != nil && !errors.Is(unwritten, archive.ErrOutOfOrder):
		return unwritten
	}
	return &unreadError{cmp.Or(err, wal.ErrGone)}
}

// read tells visit the entries until that returns an error.
func (c *logContent) read(visit func(*raftpb.Entry) error) error {
	if c.reader == nil {
		return c.log.Replay(c.object.First-1, visit)
	}
	for next := c.object.First; ; {
		entries, err := c.reader.Read(next, c.object.Index, c.readBytes, c.terms)
		for i := 0; err == nil && i < len(entries); i++ {
			err = visit(entries[i])
		}
		if err != nil {
			return err
		}
		next += uint64(len(entries))
	}
}

// stateContent is a whole state. A turn can take it away while the lane waits for the bucket.
type stateContent struct {
	object archive.Object
	// size and compacted are the view's.
	size, compacted int64

	use      atomic.Uint32 // who has the rest
	view     *statemachine.View
	snapshot *statemachine.SnapshotReader // pins the view
	etcd     *backup.Writer
}

// Who has a stateContent.
const (
	contentFree = iota
	contentRead
	contentRevoked
)

var errRevoked = errors.New("full backup aborted: the bucket is too slow and the upload kept " +
	"compacted revisions in memory, or the member is stopping")

func newStateContent(o archive.Object, view *statemachine.View, l *core.Limits) *stateContent {
	c := &stateContent{object: o, compacted: view.CompactRevision(), view: view,
		snapshot: l.SnapshotOf(view)}
	c.size, _ = view.Sizes()
	return c
}

// revoke lets go of the view, unless the lane reads it just now, or that was done.
func (c *stateContent) revoke() bool {
	if !c.use.CompareAndSwap(contentFree, contentRevoked) {
		return false
	}
	_ = c.snapshot.Close() // never fails
	c.view, c.snapshot, c.etcd = nil, nil, nil
	return true
}

func (c *stateContent) write(to io.Writer) error {
	const pieceBytes = 64 << 10
	piece := make([]byte, pieceBytes)
	for {
		if !c.use.CompareAndSwap(contentFree, contentRead) {
			return errRevoked
		}
		n, err := c.read(piece)
		c.use.Store(contentFree)
		if err == io.EOF {
			return nil
		}
		if err == nil {
			_, err = to.Write(piece[:n])
		}
		if err != nil {
			return err
		}
	}
}

func (c *stateContent) read(piece []byte) (n int, err error) {
	if c.object.Kind == archive.Base {
		return c.snapshot.Read(piece)
	}
	if c.etcd == nil {
		if c.etcd, err = backup.NewWriter(c.view); err != nil {
			return 0, err
		}
	}
	if part := c.etcd.Next(len(piece)); part != nil {
		return copy(piece, part), nil
	}
	return 0, cmp.Or(c.etcd.Err(), io.EOF)
}
