package main

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/embed"
)

func start(dir string) (*clientv3.Client, error) {
	m, err := embed.Start(context.Background(), embed.Config{Dir: dir})
	if err != nil {
		return nil, err
	}
	return m.Client(), nil
}
