package embed_test

import (
	"context"
	"fmt"
	"log"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/embed"
)

// A store for a test, or for a program by itself. It takes no port, and leaves nothing behind.
func Example() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	m, err := embed.Start(ctx, embed.Config{Temporary: true})
	if err != nil {
		log.Fatal(err)
	}
	defer m.Close()
	if _, err := m.Client().Put(ctx, "greeting", "hello"); err != nil {
		log.Fatal(err)
	}
	got, err := m.Client().Get(ctx, "greeting")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s = %s\n", got.Kvs[0].Key, got.Kvs[0].Value)
	// Output: greeting = hello
}

// A store that other programs reach too.
func ExampleStart_forOthers() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	m, err := embed.Start(ctx, embed.Config{
		Temporary:  true, // or Dir: "/var/lib/program", to keep the data
		ClientURLs: []string{"http://127.0.0.1:0"},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer m.Close()
	other, err := clientv3.New(clientv3.Config{Endpoints: m.Endpoints()})
	if err != nil {
		log.Fatal(err)
	}
	defer other.Close()
	watch := other.Watch(ctx, "config/", clientv3.WithPrefix(), clientv3.WithRev(1))
	if _, err := m.Client().Put(ctx, "config/color", "blue"); err != nil {
		log.Fatal(err)
	}
	event := (<-watch).Events[0]
	fmt.Printf("%s = %s\n", event.Kv.Key, event.Kv.Value)
	// Output: config/color = blue
}
