//go:build !wasm

package linearizability_test

import (
	"context"
	"fmt"
	"log"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/embed"
	"github.com/detcd/detcd/linearizability"
)

// Three clients write and read one key. The cluster here is embedded, but any other will do.
func Example() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	m, err := embed.Start(ctx, embed.Config{
		Temporary:  true,
		ClientURLs: []string{"http://127.0.0.1:0"},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer m.Close()

	recorder := linearizability.NewRecorder()
	var clients sync.WaitGroup
	for _, name := range []string{"a", "b", "c"} {
		client, err := clientv3.New(clientv3.Config{
			Endpoints:   m.Endpoints(),
			DialOptions: recorder.DialOptions(name),
		})
		if err != nil {
			log.Fatal(err)
		}
		defer client.Close()
		clients.Go(func() {
			for i := range 10 { // a failed call is recorded with an unknown outcome
				_, _ = client.Put(ctx, "key", fmt.Sprint(name, i))
				_, _ = client.Get(ctx, "key")
			}
		})
	}
	clients.Wait()

	fmt.Println(recorder.Recording().Check(ctx))
	// Output: pass: 30 reads, 30 writes, 0 events, 0 unknown outcomes
}
