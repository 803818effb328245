// Package archive defines the continuous backup format: object names and contents, restorable
// intervals and pruning. Members write it (node/backup), and tools read it
// (node/offline). The format is released, so existing backups must stay readable.
//
//	HISTORY/base/INDEX-rREVISION-TIME         full backup: a snapshot with all values
//	HISTORY/log/INDEX-rREVISION-TIME-fFIRST   log segment: entries FIRST to INDEX; see log.go
//	HISTORY/etcd/INDEX-rREVISION-TIME.db      etcd snapshot file, for etcdutl
//
// In bucket format 2, the names of full backups and log segments continue with -pPREV-iID-wWRITER.
// These link each object to its predecessor: see chain.go. One series can have both formats.
//
// Bucket format 3 adds markers (marker.go), and its full backups have values as they are stored.
//
//	HISTORY/mark/INDEX-TIME-follows-ID-ENTRY-OTHER   the series continues OTHER after ENTRY
//	HISTORY/mark/INDEX-TIME-closed-ID                a clean stop has uploaded all writes
//
// A name contains the Point at which its object ends. So a listing shows the restorable intervals
// without an encryption key, and there is no index to maintain. Objects are immutable. Two leaders
// may upload overlapping segments, as committed entries are identical everywhere.
//
// Concurrency: functions that take a bucket block. The package has no shared state.
package archive

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Point identifies a cluster's state after one Raft log entry.
type Point struct {
	Index    uint64
	Revision int64
	// UnixMs is a time, by the leader's clock, at which this was its last applied entry.
	UnixMs int64
}

// Time returns UnixMs in UTC.
func (p Point) Time() time.Time { return time.UnixMilli(p.UnixMs).UTC() }

func (p Point) String() string {
	return fmt.Sprintf("revision %d (entry %d, %s)", p.Revision, p.Index,
		p.Time().Format(time.RFC3339))
}

// Kind is an object's type, and the second element of its name.
type Kind string

// The kinds of objects: full backup, log segment and etcd snapshot file.
const (
	FullBackup Kind = "base"
	Log        Kind = "log"
	Etcd       Kind = "etcd"
)

// Object is one object of a backup series.
type Object struct {
	// History is the name of the series.
	History string
	Kind    Kind
	// First is the first entry of a Log.
	First uint64
	// Point is where the object ends.
	Point
	// Stored is its size in the bucket, in bytes.
	Stored int64
	// ID identifies the state at Point and the uploads that lead to it. A full backup shares it
	// with the segment that ends there. It is 0 in bucket format 1, and for an etcd snapshot file.
	ID uint64
	// Prev is the ID that a Log continues.
	Prev uint64
	// Writer is the WriterName of the machine that uploaded an object with an ID.
	Writer string
}

const timeLayout = "20060102T150405.000Z"

// Name returns the object's name in the bucket.
func (o Object) Name() string {
	name := fmt.Sprintf("%s-r%d-%s", namePrefix(o.History, o.Kind, o.Index), o.Revision,
		o.Time().Format(timeLayout))
	switch o.Kind {
	case Log:
		name += fmt.Sprintf("-f%d", o.First)
	case Etcd:
		return name + ".db"
	}
	if o.ID != 0 {
		name += fmt.Sprintf("-p%x-i%x-w%s", o.Prev, o.ID, o.Writer)
	}
	return name
}

func kindPrefix(history string, kind Kind) string { return history + "/" + string(kind) + "/" }

// namePrefix returns the common prefix of objects that end at index. Names sort by index.
func namePrefix(history string, kind Kind, index uint64) string {
	return fmt.Sprintf("%s%020d", kindPrefix(history, kind), index)
}

// Parse parses an object name. It returns false for unrelated objects in the bucket.
func Parse(name string) (o Object, ok bool) {
	path := strings.Split(name, "/")
	if len(path) != 3 {
		return o, false
	}
	o.History = path[0]
	o.Kind = Kind(path[1])
	point, link, linked := strings.Cut(path[2], "-p")
	parts := strings.Split(strings.TrimSuffix(point, ".db"), "-")
	if len(parts) < 3 || o.Kind != FullBackup && o.Kind != Log && o.Kind != Etcd {
		return o, false
	}
	// Parse errors are caught by the final comparison with Name.
	if linked {
		_, _ = fmt.Sscanf(link, "%x-i%x-w%s", &o.Prev, &o.ID, &o.Writer)
	}
	o.Index, _ = strconv.ParseUint(parts[0], 10, 64)
	o.Revision, _ = strconv.ParseInt(strings.TrimPrefix(parts[1], "r"), 10, 64)
	timestamp, _ := time.Parse(timeLayout, parts[2])
	o.UnixMs = timestamp.UnixMilli()
	if o.Kind == Log {
		o.First, _ = strconv.ParseUint(strings.TrimPrefix(parts[len(parts)-1], "f"), 10, 64)
		if o.First == 0 || o.First > o.Index {
			return o, false
		}
	}
	return o, o.History != "" && o.Index > 0 && o.Name() == name
}
