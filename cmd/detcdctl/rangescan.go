package main

import (
	"context"
	"iter"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/request"
)

// A range is read in pages. The first page has firstPageKeys. The next ones have as many keys as make about pageBytes, and at most maxPageKeys.
const (
	firstPageKeys = 256
	maxPageKeys   = 10_000
	pageBytes     = 4 << 20
)

// keyScan is a range of keys that is read as of given revisions, however large it is.
type keyScan struct {
	client   *clientv3.Client
	key, end string        // as in a request: no end is the key alone
	timeout  time.Duration // of each request
}

// newKeyScan is the range that the arguments and flags of a command name.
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

// countKeys returns the header of an answer about the present.
func (s *keyScan) countKeys() (*clientv3.GetResponse, error) {
	return s.get(s.key, clientv3.WithCountOnly())
}

// keysAt yields the keys there were at a revision, in their order. After an error it ends.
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
