package etcddir

import (
	"encoding/json"
	"errors"
	"io/fs"
	"strings"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
)

// Up to 3.5 etcd serves the second version of its API, with keys of its own. They are not in the
// database, but in the files *.snap and in the log, below the path /1. Below /0 are the members.

// hasKeysOfV2 says whether clients may have stored something that way.
func (d *Dir) hasKeysOfV2() (has bool, err error) {
	if d.begin.GetIndex() > 0 {
		snapshot, err := d.snapshotAtBegin()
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
	err = d.log.entries(d.log.begin, func(e *raftpb.Entry) error {
		has = has || e.GetType() == raftpb.EntryNormal && storesByV2(e.GetData())
		return nil
	})
	return has, err
}

// storesByV2 says whether an entry is a request of that version that stores a key.
func storesByV2(entry []byte) bool {
	const method, path = 2, 3 // numbers of fields
	stores := false
	for {
		number, kind, n := protowire.ConsumeField(entry)
		if n < 0 {
			return false
		}
		if kind == protowire.BytesType && (number == method || number == path && stores) {
			text, _ := protowire.ConsumeString(entry[protowire.SizeTag(number):])
			if number == path {
				return strings.HasPrefix(text, "/1/")
			}
			stores = text == "PUT" || text == "POST"
		}
		entry = entry[n:]
	}
}
