// Package archive is the format of backups in a bucket: what the objects are called, what they
// hold, which moments they lead to, and which of them may go. Members write it (node/internal/shipper/shipper.go),
// and tools read it (node/offline). It is a released format: what is written stays readable.
//
//	HISTORY/base/INDEX-rREVISION-TIME         a state: statemachine's snapshot, with all values
//	HISTORY/log/INDEX-rREVISION-TIME-fFIRST   the entries from FIRST to INDEX: see log.go
//	HISTORY/etcd/INDEX-rREVISION-TIME.db      a state as etcd's file, for etcdutl
//
// A name tells the Point at which its object ends. So a listing says what can be restored, without
// a key, and no index has to be kept in step with the objects. An object is never changed. Two
// leaders may ship the same entries in objects that overlap: committed entries are the same
// everywhere.
//
// Concurrency: functions that take a bucket block. Nothing here is shared.
package archive

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Point is a state of a cluster: that after one entry of its log.
type Point struct {
	Index    uint64
	Revision int64
	// UnixMs is a time at which the leader had applied this entry and no later one, by its clock.
	UnixMs int64
}

// Time is UnixMs, in UTC.
func (p Point) Time() time.Time { return time.UnixMilli(p.UnixMs).UTC() }

func (p Point) String() string {
	return fmt.Sprintf("revision %d (entry %d, %s)", p.Revision, p.Index,
		p.Time().Format(time.RFC3339))
}

// Kind is what an object holds, and the name of its folder.
type Kind string

// The kinds of objects.
const (
	Base Kind = "base"
	Log  Kind = "log"
	Etcd Kind = "etcd"
)

// Object is one object of a history.
type Object struct {
	History string
	Kind    Kind
	// First is the first entry of a Log.
	First uint64
	// Point is where it ends.
	Point
	// Stored is how many bytes it takes in the bucket.
	Stored int64
}

const timeLayout = "20060102T150405.000Z"

// Name is what the object is called in the bucket.
func (o Object) Name() string {
	name := fmt.Sprintf("%s-r%d-%s", namePrefix(o.History, o.Kind, o.Index), o.Revision,
		o.Time().Format(timeLayout))
	switch o.Kind {
	case Log:
		name += fmt.Sprintf("-f%d", o.First)
	case Etcd:
		name += ".db"
	}
	return name
}

func kindPrefix(history string, kind Kind) string { return history + "/" + string(kind) + "/" }

// namePrefix is how the names of objects begin that end with an entry. Names sort as their entries do.
func namePrefix(history string, kind Kind, index uint64) string {
	return fmt.Sprintf("%s%020d", kindPrefix(history, kind), index)
}

// Parse reads a name. It is false for what others have put into the bucket.
func Parse(name string) (o Object, ok bool) {
	path := strings.Split(name, "/")
	if len(path) != 3 {
		return o, false
	}
	o.History, o.Kind = path[0], Kind(path[1])
	parts := strings.Split(strings.TrimSuffix(path[2], ".db"), "-")
	if len(parts) < 3 || o.Kind != Base && o.Kind != Log && o.Kind != Etcd {
		return o, false
	}
	// What does not parse makes another name.
	o.Index, _ = strconv.ParseUint(parts[0], 10, 64)
	o.Revision, _ = strconv.ParseInt(strings.TrimPrefix(parts[1], "r"), 10, 64)
	at, _ := time.Parse(timeLayout, parts[2])
	o.UnixMs = at.UnixMilli()
	if o.Kind == Log {
		o.First, _ = strconv.ParseUint(strings.TrimPrefix(parts[len(parts)-1], "f"), 10, 64)
		if o.First == 0 || o.First > o.Index {
			return o, false
		}
	}
	return o, o.History != "" && o.Index > 0 && o.Name() == name
}
