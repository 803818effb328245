package replicas

import (
	"reflect"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/linearizability/observed"
)

// Backup is the state restored from a backup that a client took under load.
type Backup struct {
	Client int
	// Index is the applied index that the backup claims.
	Index                     uint64
	Revision, CompactRevision int64
	Hash                      uint32  // HashKV at the latest revision, over all readable versions
	Leases                    []int64 // ids, in order
	Alarms                    int
	AuthEnabled               bool
	AuthRevision              uint64
}

// CheckBackups checks that each backup restores exactly the state after its Index. The backups must
// be sorted by Index.
func CheckBackups(log []observed.Applied, backups []*Backup) *observed.Violation {
	state := model.New()
	for _, b := range backups {
		for len(log) > 0 && log[0].Index <= b.Index {
			_, _ = log[0].Apply(state) // a failed request changes nothing
			log = log[1:]
		}
		want := Backup{Client: b.Client, Index: b.Index, Revision: state.Revision(), CompactRevision: state.CompactRevision(), Leases: state.Leases(), Alarms: len(state.Alarms())}
		want.AuthEnabled, want.AuthRevision = state.AuthStatus()
		hash, err := state.HashKV(&pb.HashKVRequest{})
		want.Hash = hash.GetHash()
		if err != nil {
			panic("replicas: the newest revision has no hash: " + err.Error())
		}
		if !reflect.DeepEqual(*b, want) {
			return observed.NewViolation("what a backup restores is one state of the log", nil, "the backup of client %d restores %+v, but the state after entry %d is %+v",
				b.Client, *b, b.Index, want).WithSubject(observed.Subject{Clients: []int{b.Client}, Entries: []uint64{b.Index}})
		}
	}
	return nil
}
