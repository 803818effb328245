package etcddir

import (
	"encoding/json"
	"errors"
	"io/fs"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/statemachine/pbfield"
)

// Up to 3.5, etcd serves the v2 API, which has its own keys. They are not in the database, but in
// the *.snap files and the WAL, under /1. The members are under /0.

// hasV2Keys reports whether clients may have stored v2 keys.
func (d *Dir) hasV2Keys() (has bool, err error) {
	if d.startSnapshot.GetIndex() > 0 {
		snapshot, err := d.readStartSnapshot()
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // later versions need none
			return false, err
		}
		type dirNode struct{ Children map[string]json.RawMessage }
		var store struct {
			Root struct{ Children map[string]dirNode }
		}
		_ = json.Unmarshal(snapshot.GetData(), &store) // without a v2 store there are no keys
		has = len(store.Root.Children["1"].Children) > 0
	}
	err = d.log.visitEntries(d.log.startIndex, func(e *raftpb.Entry) error {
		has = has || e.GetType() == raftpb.EntryNormal && isV2Write(e.GetData())
		return nil
	})
	return has, err
}

// Field numbers of a v2 request.
const v2Method, v2Path = 2, 3

// isV2Request reports whether an entry is a v2 request. Members also propose these for their names,
// the cluster version and each health check. Some would parse as a v3 request, but that has this
// field only if it wraps a v2 request.
func isV2Request(entry []byte) bool {
	_, ok := stringField(entry, v2Method)
	return ok
}

// isV2Write reports whether an entry is a v2 request that stores a key.
func isV2Write(entry []byte) bool {
	method, _ := stringField(entry, v2Method)
	path, _ := stringField(entry, v2Path)
	return (method == "PUT" || method == "POST") && strings.HasPrefix(path, "/1/")
}

// stringField returns a message's first length-delimited field with the given number.
func stringField(message []byte, number uint64) (text string, ok bool) {
	for r := pbfield.Read(message); r.Next(); {
		if r.Field == pbfield.Bytes|number {
			return string(r.Bytes), true
		}
	}
	return "", false
}
