package runbook

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/snapshot"
	"go.uber.org/zap"

	"github.com/detcd/detcd/cmd/detcd-torture/cluster"
)

const (
	restartDelay    = time.Second
	electionTimeout = time.Second // the default
	// actionPatience is how long an operator waits before calling the cluster stuck.
	actionPatience = 40 * time.Second
)

// supervised is a service that is restarted whenever it exits, as under Restart=always.
type supervised struct {
	*Service
	// hold keeps the supervisor from restarting the service, and guards enabled.
	hold     sync.Mutex
	enabled  bool
	restarts atomic.Int64
	killedAt time.Time
	logFrom  int // the length of the log before the current action
}

func (s *supervised) peerURL() string { return s.Get("ETCD_LISTEN_PEER_URLS") }

// operator carries out actions on the machines of one server, while clients use all of them.
type operator struct {
	*Site
	program    string
	services   [1 + oracleMachines]*supervised // by number
	expected   expectation
	ledger     ledger
	snapshotAt time.Time
}

func newOperator(t *testing.T, program string) *operator {
	o := &operator{Site: newSite(t), program: program}
	o.ledger.lastRead = map[*Service]time.Time{}
	for i := 1; i <= oracleMachines; i++ {
		m := o.Machine(i)
		v := &supervised{Service: m.Service(program)}
		o.services[i] = v
		if program == "etcd" { // it panics on a lost disk
			m.Install(o.Etcd())
			v.member = cluster.Unmanaged(v.String(), v.member.Dir, func(error) {})
		}
		client := "=http://" + m.IP + ":2379"
		peer := "=http://" + m.IP + ":2380"
		v.Set("ETCD_NAME="+m.Name, "ETCD_LISTEN_CLIENT_URLS"+client, "ETCD_ADVERTISE_CLIENT_URLS"+client,
			"ETCD_LISTEN_PEER_URLS"+peer, "ETCD_INITIAL_ADVERTISE_PEER_URLS"+peer)
		o.every(restartDelay, func() { o.supervise(v) })
		o.every(2*pollInterval, func() {
			_ = o.ledger.read(v.Service, oracleMachines) // the ledger keeps a violation
			_ = o.ledger.put(v.Service)
		})
	}
	return o
}

func (o *operator) every(pause time.Duration, do func()) {
	o.background.Go(func() {
		for ; o.ctx.Err() == nil; time.Sleep(pause) {
			do()
		}
	})
}

func (o *operator) supervise(v *supervised) {
	v.hold.Lock()
	defer v.hold.Unlock()
	if v.enabled && !v.Runs() {
		v.restarts.Add(1)
		if err := v.start(false); err != nil {
			o.T.Error(err)
		}
	}
}

// setEnabled is `systemctl start --no-block`, or `systemctl stop`.
func (o *operator) setEnabled(v *supervised, enabled bool) {
	v.hold.Lock()
	defer v.hold.Unlock()
	v.enabled = enabled
	if enabled {
		o.must(v.start(false))
		return
	}
	if o.program == "etcd" { // it ignores SIGTERM in some waits
		defer time.AfterFunc(requestTimeout, v.Kill).Stop()
	}
	o.must(v.member.Stop())
}

func (o *operator) stopAll() {
	for _, v := range o.services[1:] {
		o.setEnabled(v, false)
	}
}

// do carries out an action, and waits for its expected outcome.
func (o *operator) do(a action) error {
	for _, v := range o.services[1:] {
		v.logFrom = len(v.Log())
	}
	before := o.expected
	o.expected = before.after(a)
	if err := o.act(a, &before); err != nil {
		return err
	}
	for _, i := range o.expected.where(expectedMachine.isMember) {
		if o.expected.machines[i].refused && !before.machines[i].refused {
			o.awaitRestart(o.services[i], 15*time.Second)
		}
	}
	if m := o.expected.machines[a.machine]; m.enabled && m.disk == foreign && a.verb == "restart" {
		o.awaitRestart(o.services[a.machine], 4*electionTimeout)
	}
	return o.await(o.checkServing)
}

// awaitRestart gives a member that should not run the time to exit, or to do harm.
func (o *operator) awaitRestart(v *supervised, limit time.Duration) {
	before := v.restarts.Load()
	for end := time.Now().Add(limit); v.restarts.Load() == before && time.Now().Before(end); {
		time.Sleep(pollInterval)
	}
}

func (o *operator) await(try func() error) error {
	for end := time.Now().Add(actionPatience); ; time.Sleep(3 * pollInterval) {
		err := try()
		err = cmp.Or(o.ledger.err(), err)
		if err == nil || isViolation(err) || time.Now().After(end) {
			return err
		}
	}
}

// checkServing checks that each healthy member of a quorum has all writes, and accepts another.
func (o *operator) checkServing() error {
	for _, i := range o.expected.where(expectedMachine.healthy) {
		v := o.services[i].Service
		var err error
		switch {
		case !o.expected.hasQuorum():
		case o.expected.machines[i].learner:
			request := &pb.RangeRequest{Key: []byte(prefix), Serializable: true}
			err = v.post("kv/range", request, &pb.RangeResponse{})
		default:
			err = errors.Join(o.ledger.read(v, math.MaxInt), o.ledger.put(v), o.checkListed(v))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (o *operator) checkListed(v *Service) error {
	var list pb.MemberListResponse
	err := v.post("cluster/member/list", &pb.MemberListRequest{}, &list)
	if want := o.expected.count(expectedMachine.isMember); err == nil && len(list.Members) != want {
		return fmt.Errorf("%v lists %v, not %d members", v, list.Members, want)
	}
	return err
}

// checkOneCluster ends a run.
func (o *operator) checkOneCluster() error {
	var c Cluster
	for _, i := range o.expected.where(expectedMachine.isMember) {
		c = append(c, o.services[i].Service)
	}
	return o.await(func() error { return errors.Join(checkMembers(c), checkHashes(c)) })
}

func (o *operator) act(a action, before *expectation) error {
	v := o.services[a.machine]
	switch a.verb {
	case "bootstrap":
		o.bootstrap(firstToken, false)
		return nil
	case "snapshot":
		return o.await(o.saveSnapshot)
	case "restore":
		o.stopAll()
		o.ledger.mayLoseAfter(o.snapshotAt)
		o.bootstrap(a.form, true)
		return nil
	case "remove", "promote":
		return o.await(func() error { return o.changeMembers(a, before) })
	case "add":
		o.setEnabled(v, false)
		if err := o.await(func() error { return o.changeMembers(a, before) }); err != nil {
			return err
		}
	case "force":
		o.stopAll()
		durable := o.ledger.lastReadAt(v.Service)
		if v.killedAt.After(durable) { // see "Recover from quorum loss"
			durable = durable.Add(-2 * electionTimeout)
		}
		o.ledger.mayLoseAfter(durable)
		v.Set("ETCD_FORCE_NEW_CLUSTER=true")
		defer v.Set("ETCD_FORCE_NEW_CLUSTER=false")
	case "kill", "wipe":
		o.killAndWipe(v, a.form)
	case "stop", "restart", "upgrade":
		o.setEnabled(v, false)
		if a.verb == "upgrade" {
			v.Machine.Install(o.Detcd())
		}
	default:
		o.T.Fatalf("unknown action %q", a)
	}
	if a.verb == "add" || before.machines[a.machine].disk == unused {
		v.Set("ETCD_INITIAL_CLUSTER_STATE=existing", "ETCD_INITIAL_CLUSTER="+o.initialCluster())
	}
	o.setEnabled(v, o.expected.machines[a.machine].enabled)
	return nil
}

// killAndWipe deletes one of wipes, unless pattern is empty.
func (o *operator) killAndWipe(v *supervised, pattern string) {
	v.hold.Lock()
	defer v.hold.Unlock()
	v.Kill()
	v.killedAt = time.Now()
	if pattern == "" {
		return
	}
	paths, err := filepath.Glob(filepath.Join(v.Get("ETCD_DATA_DIR"), pattern))
	o.must(err)
	for _, path := range paths {
		o.must(os.RemoveAll(path))
	}
}

func (o *operator) initialCluster() string {
	var peers []string
	for _, i := range o.expected.where(expectedMachine.isMember) {
		peers = append(peers, o.services[i].Machine.Name+"="+o.services[i].peerURL())
	}
	return strings.Join(peers, ",")
}

const snapshotPath = "/mnt/snapshot.db"

// bootstrap starts the expected members as a new cluster, and leaves their flags like that.
func (o *operator) bootstrap(token string, restore bool) {
	founders := o.expected.where(expectedMachine.serves)
	for _, i := range founders {
		v := o.services[i]
		v.Set("ETCD_INITIAL_CLUSTER_STATE=new", "ETCD_INITIAL_CLUSTER_TOKEN="+token,
			"ETCD_INITIAL_CLUSTER="+o.initialCluster())
		if restore {
			o.killAndWipe(v, ".")
			v.Machine.Sh(fmt.Sprintf("%sutl snapshot restore %s --data-dir %s --name %s "+
				"--initial-advertise-peer-urls %s --initial-cluster %s --initial-cluster-token %s",
				o.program, snapshotPath, v.Get("ETCD_DATA_DIR"), v.Machine.Name, v.peerURL(),
				o.initialCluster(), token))
		}
	}
	for _, i := range founders {
		o.setEnabled(o.services[i], true)
	}
}

func (o *operator) saveSnapshot() error {
	v := o.services[o.expected.where(expectedMachine.serves)[0]]
	o.snapshotAt = time.Now()
	if err := o.ledger.read(v.Service, 1); err != nil { // a snapshot is not linearizable
		return err
	}
	ctx, cancel := context.WithTimeout(o.ctx, requestTimeout)
	defer cancel()
	config := clientv3.Config{Endpoints: []string{v.ClientURL()}, Logger: zap.NewNop()}
	_, err := snapshot.SaveWithVersion(ctx, zap.NewNop(), config, v.Machine.Path(snapshotPath))
	return err
}

// changeMembers requests a change from another member, unless an earlier attempt has made it.
func (o *operator) changeMembers(a action, before *expectation) error {
	others := slices.DeleteFunc(before.where(expectedMachine.serves),
		func(i int) bool { return i == a.machine })
	at := o.services[others[0]]
	urls := []string{o.services[a.machine].peerURL()}
	var list pb.MemberListResponse
	if err := at.post("cluster/member/list", &pb.MemberListRequest{}, &list); err != nil {
		return err
	}
	var listed *pb.Member
	for _, m := range list.Members {
		if slices.Equal(m.PeerURLs, urls) {
			listed = m
		}
	}
	path := "cluster/member/" + a.verb
	switch {
	case a.verb == "add" && listed == nil:
		return at.post(path, &pb.MemberAddRequest{PeerURLs: urls, IsLearner: a.form == "learner"}, &list)
	case a.verb == "remove" && listed != nil:
		return at.post(path, &pb.MemberRemoveRequest{ID: listed.ID}, &list)
	case a.verb == "promote" && listed.GetIsLearner():
		return at.post(path, &pb.MemberPromoteRequest{ID: listed.ID}, &list)
	}
	return nil
}
