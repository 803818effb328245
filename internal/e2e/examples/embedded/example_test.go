package embedded

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/detcd/detcd/embed"
)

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
