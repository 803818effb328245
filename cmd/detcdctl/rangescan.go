package main

import (
	"context"
	"iter"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/request"
)

// A range is read in pages. The first has firstPageKeys keys. Later ones aim at pageBytes, with at
// most maxPageKeys keys.
const (
	firstPageKeys = 256
	maxPageKeys   = 10_000
	pageBytes     = 4 << 20
)

// A keyScan reads a key range of any size at given revisions.
type keyScan struct {
	client   *clientv3.Client
	key, end string        // an empty end selects the single key
	timeout  time.Duration // per request
}

// newKeyScan returns the range that a command's arguments and flags select.
func newKeyScan(args []string, f *request.RangeFlags) (keyScan, error) {
	if len(args) == 0 || len(args) > 2 {
		return keyScan{}, badArgs("expected a key and an optional range_end")
	}
	key, end, err := f.Range(args)
	return keyScan{key: key, end: end}, err
}

func (s *keyScan) get(key string, options ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	ctx, cancel := context.WithTimeout(context.Background(), s.timeout)
	defer cancel()
	if s.end != "" {
		options = append(options, clientv3.WithRange(s.end))
	}
	return s.client.Get(ctx, key, options...)
}

// countKeys makes a count-only request at the current revision.
func (s *keyScan) countKeys() (*clientv3.GetResponse, error) {
	return s.get(s.key, clientv3.WithCountOnly())
}

// keysAt yields the keys at a revision, in key order. It stops after an error.
func (s *keyScan) keysAt(revision int64, options ...clientv3.OpOption) iter.Seq2[*mvccpb.KeyValue, error] {
	return func(yield func(*mvccpb.KeyValue, error) bool) {
		key, limit := s.key, int64(firstPageKeys)
		for {
			page, err := s.get(key, append(options[:len(options):len(options)], clientv3.WithRev(revision), clientv3.WithLimit(limit))...)
			if err != nil {
				yield(nil, err)
				return
			}
			bytes := int64(1)
			for _, kv := range page.Kvs {
				if !yield(kv, nil) {
					return
				}
				bytes += int64(len(kv.Key) + len(kv.Value))
			}
			if !page.More || len(page.Kvs) == 0 {
				return
			}
			key = string(page.Kvs[len(page.Kvs)-1].Key) + "\x00"
			limit = min(max(1, int64(len(page.Kvs))*pageBytes/bytes), maxPageKeys)
		}
	}
}
