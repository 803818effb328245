package etcddb

import (
	"hash/crc32"
)

// Status is the output of `etcdutl snapshot status`.
type Status struct {
	Hash      uint32 `json:"hash"` // CRC-32C of all bucket names, keys and values
	Revision  int64  `json:"revision"`
	TotalKey  int    `json:"totalKey"`  // keys that exist at the newest revision
	TotalSize int64  `json:"totalSize"` // bytes
	Version   string `json:"version"`   // etcd's storage version; empty before 3.6
}

// Status reads the whole file.
func (f *File) Status() (Status, error) {
	st := Status{TotalSize: f.Size()}
	castagnoli := crc32.MakeTable(crc32.Castagnoli)
	live := map[string]struct{}{}
	err := f.Walk(func(name string) func(key, value []byte) error {
		st.Hash = crc32.Update(st.Hash, castagnoli, []byte(name))
		return func(key, value []byte) error {
			st.Hash = crc32.Update(crc32.Update(st.Hash, castagnoli, key), castagnoli, value)
			switch {
			case name == metaBucket && string(key) == storageRow:
				st.Version = string(value)
			case name == keyBucket:
				s, err := decodeKeyRow(key, value)
				if err != nil {
					return err
				}
				st.Revision = s.Main
				if _, tombstone, _ := decodeRevision(key); tombstone {
					delete(live, string(s.Key))
				} else {
					live[string(s.Key)] = struct{}{}
				}
			}
			return nil
		}
	})
	st.TotalKey = len(live)
	return st, err
}
