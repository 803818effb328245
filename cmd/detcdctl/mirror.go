package main

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/mirror"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// mirrorReportInterval is how often the number of mirrored keys is printed.
const mirrorReportInterval = 30 * time.Second

type mirrorFlags struct {
	prefix, destPrefix string
	noDestPrefix       bool
	rev                int64
	maxTxnOps          uint
	cert, key, cacert  string
	insecureTransport  bool
	user, password     string
	extraKeys          string
}

func (a *app) makeMirrorCommand() *cobra.Command {
	var f mirrorFlags
	c := &cobra.Command{
		Use:   "make-mirror [options] <destination>",
		Short: "Mirror keys continuously to another cluster",
		Long: "Mirror keys and their deletions continuously to another cluster. Once the mirror " +
			"stops, the\ncopies of leased keys expire within their TTL, or 10 s if that is longer.",
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) != 1:
				return badArgs("make-mirror takes one destination argument")
			case f.noDestPrefix && f.destPrefix != "":
				return badArgs("`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one")
			case !slices.Contains([]string{extraFail, extraDelete, extraKeep}, f.extraKeys):
				return badArgs("--dest-extra-keys must be fail, delete or keep")
			}
			return a.makeMirror(cmd, &f, args[0])
		},
	}
	fs := c.Flags()
	fs.StringVar(&f.prefix, "prefix", "", "mirror only keys with this prefix")
	fs.StringVar(&f.destPrefix, "dest-prefix", "",
		"prefix that replaces --prefix at the destination")
	fs.BoolVar(&f.noDestPrefix, "no-dest-prefix", false, "strip --prefix at the destination")
	fs.StringVar(&f.extraKeys, "dest-extra-keys", extraFail,
		"`action` at the start for keys in the range that only the destination has: fail, delete or keep")
	fs.Int64Var(&f.rev, "rev", 0, "mirror only leased keys, and changes from this `revision` on")
	fs.UintVar(&f.maxTxnOps, "max-txn-ops", 128,
		"maximum number of operations per transaction at the destination")
	fs.StringVar(&f.cert, "dest-cert", "", "TLS certificate `file` for the destination")
	fs.StringVar(&f.key, "dest-key", "", "TLS key `file` for the destination")
	fs.StringVar(&f.cacert, "dest-cacert", "", "`file` with the CA certificates for the destination")
	fs.BoolVar(&f.insecureTransport, "dest-insecure-transport", true, "allow connections to the destination without TLS")
	fs.StringVar(&f.user, "dest-user", "", "`name[:password]` to authenticate with at the destination")
	fs.StringVar(&f.password, "dest-password", "", "password of --dest-user")
	return c
}

func (a *app) makeMirror(cmd *cobra.Command, f *mirrorFlags, destination string) error {
	if err := a.setup(cmd, false); err != nil {
		return err
	}
	dest, err := a.dialDestination(f, destination)
	if err != nil {
		return err
	}
	defer dest.Close()
	source, err := a.client()
	if err != nil {
		return err
	}
	defer source.Close()
	ctx, stop := context.WithCancelCause(context.Background())
	defer stop(nil)
	m := &mirrorer{flags: f, source: source, dest: dest, leases: newMirrorLeases(source, dest, stop)}
	go func() {
		for range time.Tick(mirrorReportInterval) {
			_ = a.printer.Printf("%d\n", m.total.Load())
		}
	}()
	err = m.run(ctx)
	return failure{exitError, cmp.Or(context.Cause(ctx), err)}
}

func (a *app) dialDestination(f *mirrorFlags, endpoint string) (*clientv3.Client, error) {
	auth, err := a.credentials(f.user, f.password, "", "Destination Password: ")
	if err != nil {
		return nil, err
	}
	config, err := a.configFromSpec(&clientv3.ConfigSpec{
		Endpoints: []string{endpoint}, DialTimeout: a.global.dialTimeout,
		KeepAliveTime: a.global.keepAliveTime, KeepAliveTimeout: a.global.keepAliveTimeout,
		MaxCallSendMsgSize: a.global.maxRequestBytes, MaxCallRecvMsgSize: a.global.maxRecvBytes,
		Secure: &clientv3.SecureConfig{Cert: f.cert, Key: f.key, Cacert: f.cacert, InsecureTransport: f.insecureTransport},
		Auth:   auth,
	})
	if err != nil {
		return nil, err
	}
	return dial(config)
}

// A mirrorer copies keys from one cluster to another.
type mirrorer struct {
	flags  *mirrorFlags
	source *clientv3.Client
	dest   clientv3.KV
	leases *mirrorLeases
	total  atomic.Int64 // keys put and deleted
	// maxCopyOps, unless 0, bounds the transactions of the initial copy: see commitOrSplit.
	maxCopyOps int
}

// run returns only on an error.
func (m *mirrorer) run(ctx context.Context) error {
	current, err := m.source.Get(ctx, m.flags.prefix,
		clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil {
		return err
	}
	now := current.Header.GetRevision()
	if err := m.settleExtraKeys(ctx, now, current.Count == 0); err != nil {
		return err
	}
	if err := m.syncBase(ctx, now); err != nil {
		return err
	}
	copied := now // the last revision that the copy has
	if m.flags.rev > 1 {
		copied = m.flags.rev - 1
	}
	for response := range mirror.NewSyncer(m.source, m.flags.prefix, copied).SyncUpdates(ctx) {
		if err := response.Err(); err != nil {
			return err
		}
		if err := m.applyEvents(ctx, response.Events); err != nil {
			return err
		}
	}
	return errors.New("the watch was closed")
}

// syncBase copies the keys of a revision. With --rev it copies only the leased keys that no event
// will bring, as the leases of an earlier mirror expire.
func (m *mirrorer) syncBase(ctx context.Context, revision int64) error {
	pages, errc := mirror.NewSyncer(m.source, m.flags.prefix, revision).SyncBase(ctx)
	for page := range pages {
		kvs := slices.DeleteFunc(page.Kvs, func(kv *mvccpb.KeyValue) bool {
			return m.flags.rev > 1 && (kv.Lease == 0 || kv.ModRevision >= m.flags.rev)
		})
		if err := m.copyKeys(ctx, kvs); err != nil {
			return err
		}
	}
	return <-errc
}

// copyKeys writes keys in transactions. A Kubernetes key gets its own: see restorer.batches.
func (m *mirrorer) copyKeys(ctx context.Context, kvs []*mvccpb.KeyValue) error {
	size := func(kv *mvccpb.KeyValue) int {
		key := m.destKey(string(kv.Key))
		if strings.HasPrefix(key, kubeDefaultPrefix) || isKubeObject(kv.Value) {
			return maxTxnBytes
		}
		return len(key) + len(kv.Value)
	}
	for batch := range txnBatches(kvs, int(min(m.flags.maxTxnOps, math.MaxInt32)), size) {
		puts := make([]clientv3.Op, len(batch))
		for i, kv := range batch {
			put, err := m.putOp(ctx, kv)
			if err != nil {
				return err
			}
			puts[i] = put
		}
		if err := m.commitOrSplit(ctx, puts); err != nil {
			return err
		}
	}
	return nil
}

// commitOrSplit writes puts that need not be atomic. The destination's limits may be below the
// defaults, so a refusal for size halves this transaction and all later ones. Otherwise each would
// be refused again, and the client library logs every refusal.
func (m *mirrorer) commitOrSplit(ctx context.Context, puts []clientv3.Op) error {
	for len(puts) > 0 {
		n := min(len(puts), cmp.Or(m.maxCopyOps, len(puts)))
		switch err := m.commitPuts(ctx, puts[:n]); {
		case err == nil:
			puts = puts[n:]
		case n > 1 && isRefusedForSize(err):
			m.maxCopyOps = n / 2
		default:
			return err
		}
	}
	return nil
}

func isRefusedForSize(err error) bool {
	return errors.Is(err, rpctypes.ErrTooManyOps) || errors.Is(err, rpctypes.ErrRequestTooLarge) ||
		status.Code(err) == codes.ResourceExhausted
}

// commitPuts is commit, but sends a single put as it is. A transaction would add some bytes to a
// value that may be at the limit.
func (m *mirrorer) commitPuts(ctx context.Context, puts []clientv3.Op) error {
	if len(puts) > 1 {
		return m.commit(ctx, puts)
	}
	_, err := m.dest.Do(ctx, puts[0])
	if err == nil {
		m.total.Add(1)
	}
	return err
}

// applyEvents writes one transaction per revision, or several if it exceeds --max-txn-ops.
func (m *mirrorer) applyEvents(ctx context.Context, events []*clientv3.Event) error {
	var ops []clientv3.Op
	for i, e := range events {
		if e.Type == clientv3.EventTypeDelete {
			ops = append(ops, clientv3.OpDelete(m.destKey(string(e.Kv.Key))))
		} else {
			put, err := m.putOp(ctx, e.Kv)
			if err != nil {
				return err
			}
			ops = append(ops, put)
		}
		endsRevision := i == len(events)-1 || events[i+1].Kv.ModRevision != e.Kv.ModRevision
		if !endsRevision && uint(len(ops)) < m.flags.maxTxnOps {
			continue
		}
		if err := m.commit(ctx, ops); err != nil {
			return err
		}
		ops = nil
	}
	return nil
}

// putOp returns the write that copies a key.
func (m *mirrorer) putOp(ctx context.Context, kv *mvccpb.KeyValue) (clientv3.Op, error) {
	lease, err := m.leases.forCopy(ctx, kv.Lease)
	return clientv3.OpPut(m.destKey(string(kv.Key)), string(kv.Value), clientv3.WithLease(lease)), err
}

// commit writes one transaction to the destination.
func (m *mirrorer) commit(ctx context.Context, ops []clientv3.Op) error {
	if _, err := m.dest.Txn(ctx).Then(ops...).Commit(); err != nil {
		return err
	}
	m.total.Add(int64(len(ops)))
	return nil
}

// destKey returns a key's name at the destination.
func (m *mirrorer) destKey(key string) string {
	switch {
	case m.flags.noDestPrefix:
		return strings.TrimPrefix(key, m.flags.prefix)
	case m.flags.destPrefix != "":
		return m.flags.destPrefix + strings.TrimPrefix(key, m.flags.prefix)
	}
	return key
}
