package node_test

import (
	"bytes"
	"fmt"
	"math"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/statemachine/store"
)

// A bit flips in the leader's memory, so the value's frame gets a correct checksum. An earlier full
// backup has verified the older files.
func TestUploaded_AFullBackupHasNoDamagedValue(t *testing.T) {
	for name, test := range map[string]struct {
		replaced, written bool
	}{
		"in memory":  {},
		"compressed": {written: true},
		"delta":      {replaced: true, written: true},
	} {
		t.Run(name, func(t *testing.T) {
			c, _ := node.NewBackupCluster(t, 3)
			limits := &c.Config().Limits
			limits.FullBackupAfterBytes = math.MaxInt64
			limits.ValueMemory = 64 << 10
			limits.ValueFileBytes = 512
			for _, s := range c.Seats() {
				s.Kill()
				s.Open()
			}
			l := c.Leader()
			put := func(key string, version int) {
				value := fmt.Append(bytes.Repeat([]byte("value "), 1000), version)
				l.Apply(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key), Value: value}})
			}
			writeOut := func(prefix string) {
				for i := range 20 {
					put(fmt.Sprint(prefix, i), 1)
				}
				c.Run(time.Minute)
			}
			writeOut("before")
			l.OwesBase()
			c.Run(time.Minute)

			put("damaged", 1)
			l.FlipUnwritten()
			if test.replaced {
				put("damaged", 2)
			}
			if test.written {
				writeOut("after")
			}
			l.OwesBase()
			c.Run(2 * time.Minute)

			from := lastHistory(t, c)
			newest := from.Catalog.FullBackups[len(from.Catalog.FullBackups)-1]
			from.Catalog.FullBackups = from.Catalog.FullBackups[len(from.Catalog.FullBackups)-1:]
			restored, _, err := from.StateAt(offline.RecoveryTarget{}, store.External{})
			if err != nil || newest.Revision != l.View().Revision() ||
				keysHash(restored.Publish()) != keysHash(l.View()) {
				t.Errorf("the full backup at %v does not restore the cluster: error %v", newest, err)
			}
		})
	}
}
