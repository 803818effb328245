package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// What role can says of a user is what the server then lets the user do, for single keys, ranges and open ends.
func TestRoleCan_SaysWhatTheServerDoes(t *testing.T) {
	suite.Long(t, suite.RealTime)
	address := startServer(t, serverBinary(t), "")
	ctx, cancel := context.WithTimeout(context.Background(), suite.Timeout())
	defer cancel()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	nobody := connectAs(t, address, "")
	for _, user := range []string{"root", "alice"} {
		must(nobody.UserAdd(ctx, user, user))
	}
	must(nil, enableAuth(ctx, nobody))
	root, alice := connectAs(t, address, "root"), connectAs(t, address, "alice")
	draw := rand.New(rand.NewPCG(1, 0))
	said := map[bool]int{}
	for range 10 {
		for _, role := range []string{"one", "two", "three"} {
			must(root.RoleAdd(ctx, role))
			must(root.UserGrantRole(ctx, "alice", role))
			for range 2 {
				key, end := drawRange(draw)
				must(root.RoleGrantPermission(ctx, role, key, end, clientv3.PermissionType(draw.IntN(3))))
			}
		}
		for i := range 30 {
			key, end := drawRange(draw)
			q := accessQuery{"alice", drawOne(draw, authpb.Permission_READ, authpb.Permission_WRITE), newKeyRange(key, end)}
			can, err := q.evaluate(ctx, []*clientv3.Client{root, alice}[i%2])
			must(can, err)
			if did := do(ctx, t, alice, q.permType, key, end); did != can.Allowed {
				t.Errorf("%s of %q, %q: the server says %t, role can %+v", q.permType, key, end, did, can)
			}
			said[can.Allowed]++
		}
		for _, role := range []string{"one", "two", "three"} {
			must(root.RoleDelete(ctx, role))
		}
	}
	if said[true] < 50 || said[false] < 50 {
		t.Errorf("answers: %v", said)
	}
}

// do reads or deletes a range, and says whether the server allowed it.
func do(ctx context.Context, t *testing.T, c *clientv3.Client, kind authpb.Permission_Type, key, end string) bool {
	t.Helper()
	var options []clientv3.OpOption
	if end != "" {
		options = append(options, clientv3.WithRange(end))
	}
	var err error
	if kind == authpb.Permission_READ {
		_, err = c.Get(ctx, key, options...)
	} else {
		_, err = c.Delete(ctx, key, options...)
	}
	if err != nil && !errors.Is(err, rpctypes.ErrPermissionDenied) {
		t.Fatal(err)
	}
	return err == nil
}

func drawOne[T any](draw *rand.Rand, from ...T) T { return from[draw.IntN(len(from))] }

// drawRange draws a range that has keys, as permissions have it.
func drawRange(draw *rand.Rand) (key, end string) {
	for {
		key = drawOne(draw, "a", "a\x00", "ab", "b", "bb", "c", "d")
		end = drawOne(draw, "", "", "\x00", "a\x00", "ab", "b", "bb", "c", "d")
		if !newKeyRange(key, end).empty() {
			return key, end
		}
	}
}
