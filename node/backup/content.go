package backup

import (
	"cmp"
	"errors"
	"io"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/backup/etcddb"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine"
)

// logContent produces a log object on a lane. It reads committed entries from the WAL in chunks.
type logContent struct {
	object    archive.Object
	stateHash uint64
	// reader resumes where it stopped, but needs the terms of the entries. It is nil if these are
	// no longer known, as after a restart. The WAL is then replayed from its first segment.
	reader    *wal.EntryReader
	terms     func(index uint64) uint64
	readBytes int64
	log       *raftlog.Log
}

// walReadError is a failure to read entries from the WAL, as opposed to a failure of the bucket.
type walReadError struct{ error }

// errAllRead ends the read after the object's last entry.
var errAllRead = errors.New("all entries are read")

func (c *logContent) write(to io.Writer) error {
	w := archive.NewLogWriter(to, c.object)
	var writeErr error
	err := c.read(func(e *raftpb.Entry) error {
		writeErr = w.Add(e)
		if writeErr == nil && e.GetIndex() == c.object.Index {
			return errAllRead
		}
		return writeErr
	})
	switch {
	case errors.Is(err, errAllRead):
		return w.End(c.stateHash)
	case writeErr != nil && !errors.Is(writeErr, archive.ErrOutOfOrder):
		return writeErr
	}
	return &walReadError{cmp.Or(err, wal.ErrGone)}
}

// read calls visit for each entry, until visit returns an error.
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

// stateContent produces a full backup or an etcd snapshot file on a lane. The event loop can revoke
// its view while the lane waits for the bucket.
type stateContent struct {
	object archive.Object
	// compacted is the compaction revision of the view.
	compacted int64
	// verifiesBelow is fullBackupUploader.verifiedBelow once the upload has succeeded, or 0.
	verifiesBelow uint32

	// access guards the fields below.
	access   atomic.Uint32
	view     *statemachine.View
	snapshot *statemachine.SnapshotReader // pins the view
	etcd     *etcddb.Writer
}

// The values of stateContent.access.
const (
	contentIdle    = iota // the lane may read, or the event loop may revoke
	contentReading        // the lane is reading
	contentRevoked        // the view is released
)

var errRevoked = errors.New("full backup aborted: the member is stopping, or has no space for " +
	"the revisions that were compacted during the upload; add memory, disk space or quota, or " +
	"use a faster bucket")

func newStateContent(o archive.Object, view *statemachine.View, l *core.Limits) *stateContent {
	return &stateContent{
		object:    o,
		compacted: view.CompactRevision(),
		view:      view,
		snapshot:  l.SnapshotOf(view),
	}
}

// revoke releases the view. It reports false if the lane is reading it, or it is already released.
func (c *stateContent) revoke() bool {
	if !c.access.CompareAndSwap(contentIdle, contentRevoked) {
		return false
	}
	_ = c.snapshot.Close() // never fails
	c.view = nil
	c.snapshot = nil
	c.etcd = nil
	return true
}

func (c *stateContent) write(to io.Writer) error {
	const chunkBytes = 64 << 10
	chunk := make([]byte, chunkBytes)
	for {
		if !c.access.CompareAndSwap(contentIdle, contentReading) {
			return errRevoked
		}
		n, err := c.read(chunk)
		c.access.Store(contentIdle)
		if err == io.EOF {
			return nil
		}
		if err == nil {
			_, err = to.Write(chunk[:n])
			mark.Recycle(chunk[:n])
		}
		if err != nil {
			return err
		}
	}
}

// read reads the next chunk of the object. The caller must have set contentReading.
func (c *stateContent) read(chunk []byte) (n int, err error) {
	if c.object.Kind == archive.FullBackup {
		return c.snapshot.Read(chunk)
	}
	if c.etcd == nil {
		c.etcd, err = etcddb.NewWriter(c.view)
		if err != nil {
			return 0, err
		}
	}
	part := c.etcd.Next(len(chunk))
	if part != nil {
		return copy(chunk, part), nil
	}
	return 0, cmp.Or(c.etcd.Err(), io.EOF)
}
