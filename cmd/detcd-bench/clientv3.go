package main

import (
	"context"
	"crypto/tls"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/protobuf/encoding/protowire"
)

// nameClientV3 is the value of -client that selects etcd's own client.
const nameClientV3 = "clientv3"

// dialClientV3 returns a dialer for etcd's client, with its retries, interceptors and decoding.
// Without a TLS configuration it connects in plain text.
func dialClientV3(config *tls.Config) dialer {
	return func(_ context.Context, addr string, _ int) (caller, error) {
		client, err := clientv3.New(clientv3.Config{
			Endpoints: []string{addr},
			TLS:       config,
			Logger:    zap.NewNop(),
		})
		return clientV3Caller{client}, err
	}
}

type clientV3Caller struct{ client *clientv3.Client }

// call returns the total length of the values read.
func (c clientV3Caller) call(
	ctx context.Context, _ int, method string, request []byte,
) (n int, _ error) {
	key, value, err := parseRequest(request)
	if err != nil {
		return 0, err
	}
	if method == methodPut {
		_, err := c.client.Put(ctx, string(key), string(value))
		return 0, err
	}
	response, err := c.client.Get(ctx, string(key))
	if err != nil {
		return 0, err
	}
	for _, kv := range response.Kvs {
		n += len(kv.Value)
	}
	return n, nil
}

func (c clientV3Caller) close() { c.client.Close() }

// parseRequest reads an encoded PutRequest or RangeRequest without copying it, which would cost the
// load generator CPU time that no real client spends.
func parseRequest(b []byte) (key, value []byte, _ error) {
	const keyField, valueField = 1, 2
	for len(b) > 0 {
		field, kind, n := protowire.ConsumeField(b)
		if n < 0 {
			return nil, nil, fmt.Errorf("parse a request: %w", protowire.ParseError(n))
		}
		switch content := b[protowire.SizeTag(field):n]; {
		case field == keyField && kind == protowire.BytesType:
			key, _ = protowire.ConsumeBytes(content)
		case field == valueField && kind == protowire.BytesType:
			value, _ = protowire.ConsumeBytes(content)
		}
		b = b[n:]
	}
	return key, value, nil
}
