package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Values of --dest-extra-keys.
const extraFail, extraDelete, extraKeep = "fail", "delete", "keep"

const (
	maxNamedExtraKeys = 20
	keysPerListing    = 1000
	probeLeaseSeconds = 61 // unusual, as lease ids of two clusters can coincide
)

// settleExtraKeys handles the keys in the destination's range that the source lacks at the
// revision now. Only the user knows whether they were deleted while no mirror ran, or belong to
// someone else.
func (m *mirrorer) settleExtraKeys(ctx context.Context, now int64, sourceIsEmpty bool) error {
	if m.flags.extraKeys == extraKeep {
		return nil
	}
	extra, err := m.extraKeys(ctx, now)
	if err != nil || len(extra) == 0 {
		return err
	}
	if err := m.refuseOverlap(ctx); err != nil {
		return err
	}
	if m.flags.extraKeys == extraFail {
		advice := "pass --dest-extra-keys=delete or --dest-extra-keys=keep"
		if sourceIsEmpty {
			advice = "the source's range is empty, so check --endpoints and --prefix, or pass " +
				"--dest-extra-keys=keep"
		}
		return fmt.Errorf("the destination has keys that the source lacks (%d in all): %q. Nothing "+
			"was copied: %s", len(extra), extra[:min(len(extra), maxNamedExtraKeys)], advice)
	}
	for keys := range slices.Chunk(extra, int(max(m.flags.maxTxnOps, 1))) {
		var ops []clientv3.Op
		for _, key := range keys {
			ops = append(ops, clientv3.OpDelete(key))
		}
		if err := m.commit(ctx, ops); err != nil {
			return err
		}
	}
	return nil
}

// refuseOverlap fails if both ends are one cluster, and one prefix begins with the other. The
// source's own keys can then look extra, and deleting them would delete their copies too. Equal
// prefixes count, as a proxy may add a namespace to one.
//
// Clusters with the same flags share their id, so it tests whether both ends see a new lease.
func (m *mirrorer) refuseOverlap(ctx context.Context) error {
	prefix, destPrefix := m.flags.prefix, m.destKey(m.flags.prefix)
	if !strings.HasPrefix(prefix, destPrefix) && !strings.HasPrefix(destPrefix, prefix) {
		return nil
	}
	lease, err := m.leases.dest.Grant(ctx, probeLeaseSeconds)
	if err != nil {
		return err
	}
	if seen, err := m.source.TimeToLive(ctx, lease.ID); err != nil || seen.GrantedTTL != lease.TTL {
		return err
	}
	return errors.New("the destination is the source's own cluster, and their ranges may overlap. " +
		"Nothing was copied or deleted: choose separate prefixes, or pass --dest-extra-keys=keep")
}

// extraKeys returns the extra keys in order, by their names at the destination.
func (m *mirrorer) extraKeys(ctx context.Context, now int64) ([]string, error) {
	extra := map[string]bool{}
	err := listKeys(ctx, m.dest, m.destKey(m.flags.prefix), 0, func(key string) { extra[key] = true })
	if err != nil {
		return nil, fmt.Errorf("cannot list the destination's keys (--dest-extra-keys=keep skips "+
			"this): %w", err)
	}
	if len(extra) == 0 {
		return nil, nil
	}
	inSource := func(key string) { delete(extra, m.destKey(key)) }
	if err := listKeys(ctx, m.source, m.flags.prefix, now, inSource); err != nil {
		return nil, err
	}
	// The deletions from --rev on are still to be mirrored, so their keys are not extra.
	if before := m.flags.rev - 1; len(extra) > 0 && 0 < before && before < now {
		err := listKeys(ctx, m.source, m.flags.prefix, before, inSource)
		if err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
			return nil, err
		}
	}
	return slices.Sorted(maps.Keys(extra)), nil
}

// listKeys visits the keys with a prefix at a revision. With 0, each page is the latest.
func listKeys(
	ctx context.Context, kv clientv3.KV, prefix string, revision int64, visit func(key string),
) error {
	end := clientv3.WithRange(clientv3.GetPrefixRangeEnd(prefix))
	for from := max(prefix, "\x00"); ; {
		page, err := kv.Get(ctx, from, end, clientv3.WithRev(revision), clientv3.WithKeysOnly(),
			clientv3.WithLimit(keysPerListing))
		if err != nil {
			return err
		}
		for _, found := range page.Kvs {
			visit(string(found.Key))
		}
		if !page.More {
			return nil
		}
		from = string(page.Kvs[len(page.Kvs)-1].Key) + "\x00"
	}
}
