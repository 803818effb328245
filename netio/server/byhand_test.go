package server

import (
	"bytes"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/config"
)

// Refusals name commands of detcdctl that bring a member back. Here each is given in the very state
// in which it is named, as the same call of the API.
func TestRefusals_WhatTheyNameByHandHelps(t *testing.T) {
	servers := startThree(t, func(c *config.Member) { c.StrictReconfig = false })
	client, s, c := dial(t, servers[0]), servers[2], servers[2].config
	empty := func() {
		t.Helper()
		if err := os.RemoveAll(c.DataDir); err != nil {
			t.Fatal(err)
		}
	}
	urls := []string{c.AdvertisePeerURLs[0].String()}
	voter := func() {
		t.Helper()
		for ctx := bounded(t); ; time.Sleep(10 * time.Millisecond) {
			if _, err := client.MemberPromote(ctx, uint64(s.instance().self)); err == nil {
				return
			} else if rpctypes.ErrorDesc(err) != rpctypes.ErrorDesc(rpctypes.ErrGRPCLearnerNotReady) {
				t.Fatal(err)
			}
		}
	}

	// "has already been bootstrapped": member remove ID, member add NAME --learner, an empty
	// directory and --initial-cluster-state=existing, member promote ID.
	stop(t, s)
	empty()
	why := refusedToStart(t, c).Error()
	found := regexp.MustCompile("`detcdctl member remove ([0-9a-f]+)`").FindStringSubmatch(why)
	if found == nil {
		t.Fatalf("it names no member to remove: %s", why)
	}
	old, err := strconv.ParseUint(found[1], 16, 64)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := client.MemberRemove(bounded(t), old); err != nil {
		t.Fatal(err)
	}
	if _, err := client.MemberAddAsLearner(bounded(t), urls); err != nil {
		t.Fatal(err)
	}
	empty()
	c.JoinExisting = true
	s = start(t, c)
	voter()

	// The cluster has removed a member whose data is damaged: member add, and an empty directory.
	stop(t, s)
	if _, err := client.MemberRemove(bounded(t), uint64(s.instance().self)); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(s.instance().dir.WAL().Dir()); err != nil {
		t.Fatal(err)
	}
	c.RepairFromPeers = true
	if _, err := Start(c); err == nil || !strings.Contains(err.Error(), "`detcdctl member add`") {
		t.Fatalf("a removed member: error %v", err)
	}
	c.RepairFromPeers = false
	empty()

	// "no member has the peer URLs": member add, while the member waits.
	lines, seen := observer.New(zap.WarnLevel)
	c.Logger = zap.New(lines)
	added := make(chan error, 1)
	go func() {
		for ctx := client.Ctx(); ; time.Sleep(10 * time.Millisecond) {
			for _, l := range seen.All() {
				if why, ok := l.ContextMap()["error"].(string); ok && strings.Contains(why, "`detcdctl member add NAME --peer-urls="+urls[0]+"`") {
					_, err := client.MemberAdd(ctx, urls)
					added <- err
					return
				}
			}
			if ctx.Err() != nil {
				added <- ctx.Err()
				return
			}
		}
	}()
	s = start(t, c)
	if err := <-added; err != nil {
		t.Fatal(err)
	}
	if list, err := client.MemberList(bounded(t)); err != nil || len(list.Members) != 3 {
		t.Errorf("the members are %v, error %v", list, err)
	}
	if _, err := dial(t, s).Get(bounded(t), "k", clientv3.WithCountOnly()); err != nil {
		t.Error(err)
	}
}

// A member has bootstrapped its cluster alone, and others have joined. Its flags still name nobody
// else. So the refusal also says whom to ask for the data.
func TestRefusals_AInitialMemberIsToldWhomToAsk(t *testing.T) {
	suite.Long(t, suite.RealTime)
	c := loopback(t)
	c.Name, c.StrictReconfig = "first", false
	c.AdvertisePeerURLs = []url.URL{reserve(t)}
	c.ListenPeerURLs, c.InitialCluster = c.AdvertisePeerURLs, "first="+c.AdvertisePeerURLs[0].String()
	s := start(t, c)
	client, all := dial(t, s), c.InitialCluster
	var others []*Server
	for _, name := range []string{"second", "third"} {
		o := loopback(t)
		o.Name, o.StrictReconfig, o.JoinExisting = name, false, true
		o.AdvertisePeerURLs = []url.URL{reserve(t)}
		o.ListenPeerURLs = o.AdvertisePeerURLs
		all += "," + name + "=" + o.AdvertisePeerURLs[0].String()
		o.InitialCluster = all
		if _, err := client.MemberAdd(bounded(t), []string{o.AdvertisePeerURLs[0].String()}); err != nil {
			t.Fatal(err)
		}
		others = append(others, start(t, o))
	}
	if _, err := client.Put(bounded(t), "k", "damaged"); err != nil {
		t.Fatal(err)
	}
	stop(t, s)
	names, err := s.instance().dir.WAL().List()
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(s.instance().dir.WAL().Dir(), names[len(names)-1])
	log, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	log[bytes.LastIndex(log, []byte("damaged"))]++
	if err := os.WriteFile(path, log, 0o600); err != nil {
		t.Fatal(err)
	}
	_, err = Start(c)
	if err == nil || !strings.Contains(err.Error(), "--repair-from-peers") {
		t.Fatalf("error %v", err)
	}
	_, c.InitialCluster, _ = strings.Cut(err.Error(), "--initial-cluster=")
	c.InitialCluster, _, _ = strings.Cut(c.InitialCluster, " ")
	named := slices.Sorted(strings.SplitSeq(c.InitialCluster, ",")) // they come in the order of their ids
	if !slices.Equal(named, slices.Sorted(strings.SplitSeq(all, ","))) {
		t.Fatalf("it does not name %s: %v", all, err)
	}
	c.RepairFromPeers = true
	before := s.instance().self
	if s = start(t, c); s.instance().self == before {
		t.Error("no new member has taken its place")
	}
	if got, err := dial(t, others[0]).Get(bounded(t), "k"); err != nil || len(got.Kvs) != 1 {
		t.Errorf("%v, error %v", got, err)
	}
}
