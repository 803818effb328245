package apiserver

import (
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/http2"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/node/api/http2/frametest"
)

// The unread pages exceed the pool, but each fits into the kernel's buffer of its connection.
func TestBudget_AListDoesNotWaitForOthersToReadTheirPages(t *testing.T) {
	const clients, keys, window = 25, 4000, 4 << 20
	b, ctx := apitest.NewSingle(), apitest.TimeoutContext(t)
	for i := range keys {
		b.Put(fmt.Sprint("k", i), strings.Repeat("v", 300))
	}
	d, address := openedServer(t, b, func(c *Config) { c.MemoryLimit = func() int64 { return 1 } })
	t.Cleanup(func() { closed(d, apitest.TimeoutContext(t)) })
	page := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}
	encoded, _ := proto.Marshal(page)
	bystander := pb.NewKVClient(bare(t, address))
	for i := range clients {
		large := http2.Setting{ID: http2.SettingInitialWindowSize, Val: window}
		idle := frametest.Dial(t, address, large)
		idle.WriteWindowUpdate(0, window)
		idle.Call(1, pb.KV_Range_FullMethodName, string(encoded))
		idle.Flush()
		got, err := bystander.Range(ctx, page)
		if evicted := d.budget.Evicted.Load(); len(got.GetKvs()) != keys || evicted > 0 {
			t.Fatalf("beside %d unread pages: %d keys after %d evictions; error %v",
				i+1, len(got.GetKvs()), evicted, err)
		}
	}
}
