package main

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/mirror"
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
}

func (a *app) makeMirrorCommand() *cobra.Command {
	var f mirrorFlags
	c := &cobra.Command{
		Use:   "make-mirror [options] <destination>",
		Short: "Mirror keys continuously to another cluster",
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) != 1:
				return badArgs("make-mirror takes one destination argument")
			case f.noDestPrefix && f.destPrefix != "":
				return badArgs("`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one")
			}
			return a.makeMirror(cmd, &f, args[0])
		},
	}
	fs := c.Flags()
	fs.StringVar(&f.prefix, "prefix", "", "mirror only keys with this prefix")
	fs.StringVar(&f.destPrefix, "dest-prefix", "",
		"prefix that replaces --prefix at the destination")
	fs.BoolVar(&f.noDestPrefix, "no-dest-prefix", false, "strip --prefix at the destination")
	fs.Int64Var(&f.rev, "rev", 0, "mirror only changes from this `revision` on")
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
	m := &mirrorer{flags: f, source: source, dest: dest}
	go func() {
		for range time.Tick(mirrorReportInterval) {
			_ = a.printer.Printf("%d\n", m.total.Load())
		}
	}()
	return failure{exitError, m.run(context.Background())}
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
	total  atomic.Int64 // keys put and deleted
}

// run returns only on an error.
func (m *mirrorer) run(ctx context.Context) error {
	// The syncer's revision is the last one that the copy has.
	syncer := mirror.NewSyncer(m.source, m.flags.prefix, max(m.flags.rev-1, 0))
	if m.flags.rev <= 1 {
		if err := m.syncBase(ctx, syncer); err != nil {
			return err
		}
	}
	for response := range syncer.SyncUpdates(ctx) {
		if response.CompactRevision != 0 {
			return rpctypes.ErrCompacted
		}
		if err := m.applyEvents(ctx, response.Events); err != nil {
			return err
		}
	}
	return errors.New("the watch was closed")
}

func (m *mirrorer) syncBase(ctx context.Context, syncer mirror.Syncer) error {
	pages, errc := syncer.SyncBase(ctx)
	for page := range pages {
		for _, kv := range page.Kvs {
			if _, err := m.dest.Put(ctx, m.destKey(string(kv.Key)), string(kv.Value)); err != nil {
				return err
			}
			m.total.Add(1)
		}
	}
	return <-errc
}

// applyEvents writes one transaction per revision, or several if it exceeds --max-txn-ops.
func (m *mirrorer) applyEvents(ctx context.Context, events []*clientv3.Event) error {
	var ops []clientv3.Op
	for i, e := range events {
		key := m.destKey(string(e.Kv.Key))
		if e.Type == clientv3.EventTypeDelete {
			ops = append(ops, clientv3.OpDelete(key))
		} else {
			ops = append(ops, clientv3.OpPut(key, string(e.Kv.Value)))
		}
		endsRevision := i == len(events)-1 || events[i+1].Kv.ModRevision != e.Kv.ModRevision
		if !endsRevision && uint(len(ops)) < m.flags.maxTxnOps {
			continue
		}
		if _, err := m.dest.Txn(ctx).Then(ops...).Commit(); err != nil {
			return err
		}
		m.total.Add(int64(len(ops)))
		ops = nil
	}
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
