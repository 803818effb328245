package etcddir

import (
	"encoding/json"
	"errors"
	"io/fs"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/statemachine/pbfield"
)

// Up to 3.5 etcd serves the second version of its API, with keys of its own. They are not in the
// database, but in the files *.snap and in the log, below the path /1. Below /0 are the members.

// hasV2Keys says whether clients may have stored something that way.
func (d *Dir) hasV2Keys() (has bool, err error) {
	if d.startSnapshot.GetIndex() > 0 {
		snapshot, err := d.readStartSnapshot()
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // later versions need none
			return false, err
		}
		type folder struct{ Children map[string]json.RawMessage }
		var store struct {
			Root struct{ Children map[string]folder }
		}
		_ = json.Unmarshal(snapshot.GetData(), &store) // what is no store has no keys
		has = len(store.Root.Children["1"].Children) > 0
	}
	err = d.log.visitEntries(d.log.startIndex, func(e *raftpb.Entry) error {
		has = has || e.GetType() == raftpb.EntryNormal && isV2Write(e.GetData())
		return nil
	})
	return has, err
}

// Numbers of fields in a request of that version.
const v2Method, v2Path = 2, 3

// isV2Request says whether an entry is a request of that version. Members also log these by themselves:
// for their names, for the cluster's version, and for each health check. Some would pass for a
// request of the third version, but that has this field only where it wraps one of the second.
func isV2Request(entry []byte) bool {
	_, ok := stringField(entry, v2Method)
	return ok
}

// isV2Write says whether an entry is a request of that version that stores a key.
func isV2Write(entry []byte) bool {
	method, _ := stringField(entry, v2Method)
	path, _ := stringField(entry, v2Path)
	return (method == "PUT" || method == "POST") && strings.HasPrefix(path, "/1/")
}

// stringField returns the first field of a message that has a number, and holds bytes.
func stringField(message []byte, number uint64) (text string, ok bool) {
	for r := pbfield.Read(message); r.Next(); {
		if r.Field == pbfield.Bytes|number {
			return string(r.Bytes), true
		}
	}
	return "", false
}
