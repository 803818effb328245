package load

import (
	"context"
	"fmt"
	"maps"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcd-torture/protocol"
)

const kubePrefix, kubeObjects, kubePageSize = "kube/", 200, 50

// startKube imitates kube-apiserver with the full clientv3. That client picks its own endpoints,
// and is never stalled or disconnected.
func startKube(p *Phase) {
	type kubeStep func(context.Context, *client, *clientv3.Client) error
	withClient := func(interval time.Duration, do kubeStep) {
		var etcd *clientv3.Client
		p.spawn(p.App, interval, func(ctx context.Context, c *client) (err error) {
			if etcd == nil {
				if etcd, err = protocol.NewClient(p.Addresses, p.TLS, p.App); err != nil {
					return err
				}
				context.AfterFunc(p.watchers.watchCtx, func() { etcd.Close() })
			}
			return do(ctx, c, etcd)
		})
	}
	withClient(15*time.Millisecond, updateObject)
	withClient(15*time.Millisecond, updateObject)
	withClient(100*time.Millisecond, runInformer)
}

// updateObject creates, updates or deletes an object, by compare-and-swap on its mod revision.
func updateObject(ctx context.Context, c *client, etcd *clientv3.Client) error {
	key := numberedKey(kubePrefix, int(c.logUniform(1, kubeObjects)))
	got, err := etcd.Get(ctx, string(key))
	if err := c.checkResponse((*pb.RangeResponse)(got), err); err != nil {
		return err
	}
	var revision int64
	change := clientv3.OpPut(string(key), string(newValue(c.rand, key, int(c.logUniform(500, 20_000)))))
	if len(got.Kvs) > 0 {
		if revision = got.Kvs[0].ModRevision; c.oneIn(8) {
			change = clientv3.OpDelete(string(key))
		}
	}
	_, err = etcd.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(string(key)), "=", revision)).
		Then(change).Else(clientv3.OpGet(string(key))).Commit()
	return err
}

// runInformer lists the objects, and updates that cache from a watch. The cache must then equal a
// new list.
func runInformer(ctx context.Context, c *client, etcd *clientv3.Client) error {
	cache, revision, err := listObjects(ctx, etcd, 0)
	if err != nil {
		return err
	}
	listRevision := revision
	watchCtx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
	defer cancel()
	defer time.AfterFunc(time.Duration(c.logUniform(1e8, 2e9)), cancel).Stop()
	for m := range etcd.Watch(watchCtx, kubePrefix, clientv3.WithPrefix(), clientv3.WithPrevKV(),
		clientv3.WithRev(revision+1), clientv3.WithProgressNotify()) {
		if err := m.Err(); err != nil && watchCtx.Err() == nil {
			return err
		}
		for _, e := range m.Events {
			if revision = e.Kv.ModRevision; e.Type == clientv3.EventTypeDelete {
				delete(cache, string(e.Kv.Key))
			} else {
				cache[string(e.Kv.Key)] = revision
			}
		}
		if m.IsProgressNotify() {
			revision = max(revision, m.Header.Revision)
		} else if c.oneIn(10) {
			_ = etcd.RequestProgress(watchCtx) // the watch reports any failure
		}
	}
	want, _, err := listObjects(ctx, etcd, revision)
	if err == nil && !maps.Equal(cache, want) {
		c.Fail(fmt.Errorf("a list at revision %d and its watch up to %d give these keys and "+
			"revisions:\n%v\nbut a new list has:\n%v", listRevision, revision, cache, want))
	}
	if err == nil {
		c.markServed(servedInformer)
	}
	return err
}

// listObjects reads page by page, and returns the revision of each object.
func listObjects(
	ctx context.Context,
	etcd *clientv3.Client,
	revision int64,
) (map[string]int64, int64, error) {
	all := map[string]int64{}
	for from := kubePrefix; ; {
		page, err := etcd.Get(ctx, from, clientv3.WithRange(string(prefixEnd(kubePrefix))),
			clientv3.WithRev(revision), clientv3.WithLimit(kubePageSize))
		if err != nil {
			return nil, 0, err
		}
		if revision == 0 {
			revision = page.Header.Revision
		}
		for _, kv := range page.Kvs {
			all[string(kv.Key)], from = kv.ModRevision, string(kv.Key)+"\x00"
		}
		if !page.More {
			return all, revision, nil
		}
	}
}
