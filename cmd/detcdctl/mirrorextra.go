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
func (m *mirrorer) settleExtraKeys(ctx context.Context, now int64) error {
	if m.flags.extraKeys == extraKeep {
		return nil
	}
	found, err := m.compareRanges(ctx, now)
	extra := found.extra
	if err != nil || len(extra) == 0 {
		return err
	}
	if found.mayOverlap {
		if err := m.refuseOwnCluster(ctx); err != nil {
			return err
		}
	}
	if m.flags.extraKeys == extraFail {
		advice := "pass --dest-extra-keys=delete or --dest-extra-keys=keep"
		if found.sourceIsEmpty {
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

// refuseOwnCluster fails if both ends are one cluster. Clusters with the same flags share their id,
// and a restored copy has the same keys. So it tests whether both ends see a new lease.
func (m *mirrorer) refuseOwnCluster(ctx context.Context) error {
	lease, err := m.leases.dest.Grant(ctx, probeLeaseSeconds)
	if err != nil {
		return err
	}
	if seen, err := m.source.TimeToLive(ctx, lease.ID); err != nil || seen.GrantedTTL != lease.TTL {
		return err
	}
	return errors.New("the destination is the source's own cluster, and their ranges overlap. " +
		"Nothing was copied or deleted: choose another range, or pass --dest-extra-keys=keep")
}

// rangeComparison is how the destination's range differs from the source's.
type rangeComparison struct {
	// extra has the keys that the source lacks, in order, by their names at the destination.
	extra         []string
	sourceIsEmpty bool
	// mayOverlap is set if the ranges share keys, should both be in one cluster. The source's own
	// keys can then look extra, and deleting them would delete their copies too.
	mayOverlap bool
}

// compareRanges lists both ranges, the source's at the revision now.
func (m *mirrorer) compareRanges(ctx context.Context, now int64) (c rangeComparison, err error) {
	prefix, destPrefix := m.flags.prefix, m.destKey(m.flags.prefix)
	extra, createdAt := map[string]bool{}, map[int64][]string{}
	err = listKeys(ctx, m.dest, destPrefix, 0, func(key string, created int64) {
		extra[key] = true
		createdAt[created] = append(createdAt[created], key)
	})
	if err != nil {
		return c, fmt.Errorf("cannot list the destination's keys (--dest-extra-keys=keep skips "+
			"this): %w", err)
	}
	if len(extra) == 0 {
		return c, nil
	}
	c.sourceIsEmpty = true
	inSource := func(key string, created int64) {
		delete(extra, m.destKey(key))
		c.sourceIsEmpty = false
		// Through a proxy with a namespace, the same key has a shorter name.
		c.mayOverlap = c.mayOverlap || slices.ContainsFunc(createdAt[created], func(k string) bool {
			return strings.HasSuffix(k, key) || strings.HasSuffix(key, k)
		})
	}
	if err := listKeys(ctx, m.source, prefix, now, inSource); err != nil {
		return c, err
	}
	// The deletions from --rev on are still to be mirrored, so their keys are not extra.
	if before := m.flags.rev - 1; len(extra) > 0 && 0 < before && before < now {
		err := listKeys(ctx, m.source, prefix, before, inSource)
		if err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
			return c, err
		}
	}
	if c.sourceIsEmpty {
		c.mayOverlap = prefix != destPrefix && strings.HasPrefix(prefix, destPrefix)
	}
	c.extra = slices.Sorted(maps.Keys(extra))
	return c, nil
}

// listKeys visits the keys with a prefix at a revision. With 0, each page is the latest.
func listKeys(
	ctx context.Context, kv clientv3.KV, prefix string, revision int64,
	visit func(key string, createRevision int64),
) error {
	end := clientv3.WithRange(clientv3.GetPrefixRangeEnd(prefix))
	for from := max(prefix, "\x00"); ; {
		page, err := kv.Get(ctx, from, end, clientv3.WithRev(revision), clientv3.WithKeysOnly(),
			clientv3.WithLimit(keysPerListing))
		if err != nil {
			return err
		}
		for _, found := range page.Kvs {
			visit(string(found.Key), found.CreateRevision)
		}
		if !page.More {
			return nil
		}
		from = string(page.Kvs[len(page.Kvs)-1].Key) + "\x00"
	}
}
