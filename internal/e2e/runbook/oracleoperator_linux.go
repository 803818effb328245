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
	"go.etcd.io/etcd/client/v3/snapshot"
	"go.uber.org/zap"

	"github.com/detcd/detcd/internal/e2e/processtest"
)

const (
	restartDelay    = time.Second
	electionTimeout = time.Second // the default
	// actionTimeout is how long an operator waits before considering the cluster stuck.
	actionTimeout = 40 * time.Second
)

// supervised is a service that is restarted whenever it exits, as under Restart=always.
type supervised struct {
	*Service
	// restartMu keeps the supervisor from restarting the service, and guards enabled.
	restartMu sync.Mutex
	enabled   bool
	restarts  atomic.Int64
	killedAt  time.Time
	logOffset int  // the length of the log before the current action
	outdated  bool // it has the previous release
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
	root       *jsonClient
	step       int      // the number of the current action
	done       sequence // without the actions that follow a refusal's advice

	runsApps bool
	apps     *applications // nil until a new cluster history serves
	losses   []loss
	// unchecked has the actions since the applications were last checked. outageSince is the start
	// of the first one that left no quorum, if any.
	unchecked   sequence
	outageSince time.Time
}

func newOperator(t *testing.T, program string) *operator {
	o := &operator{Site: newSite(t), program: program}
	o.root = o.newJSONClient("root")
	o.ledger.client = o.root
	o.ledger.skipsLost = o.program == "detcd"
	o.ledger.lastRead = map[*Service]time.Time{}
	for i := 1; i <= oracleMachines; i++ {
		m := o.Machine(i)
		svc := &supervised{Service: m.Service(program)}
		o.services[i] = svc
		if program == "etcd" { // etcd panics on a lost disk
			m.Install(o.Etcd())
			svc.member.MayPanic = true
		}
		svc.configure(m.Name, 2379)
		// Clients use passwords, as the JSON API refuses a certificate with a name.
		svc.Set("ETCD_CLIENT_CERT_AUTH=false", "ETCD_TRUSTED_CA_FILE=")
		o.every(restartDelay, func() { o.supervise(svc) })
		o.every(2*pollInterval, func() {
			_ = o.ledger.read(svc.Service, oracleMachines) // the ledger records any violation
			_ = o.ledger.put(svc.Service)
		})
	}
	return o
}

// cluster returns the services of the matching machines.
func (o *operator) cluster(match func(expectedMachine) bool) (c Cluster) {
	for _, i := range o.expected.where(match) {
		c = append(c, o.services[i].Service)
	}
	return c
}

func (o *operator) every(interval time.Duration, do func()) {
	o.background.Go(func() {
		for ; o.ctx.Err() == nil; time.Sleep(interval) {
			do()
		}
	})
}

func (o *operator) supervise(svc *supervised) {
	svc.restartMu.Lock()
	defer svc.restartMu.Unlock()
	if svc.enabled && !svc.IsRunning() {
		svc.restarts.Add(1)
		if err := svc.start(false); err != nil {
			o.T.Error(err)
		}
	}
}

// setEnabled is `systemctl start --no-block`, or `systemctl stop`.
func (o *operator) setEnabled(svc *supervised, enabled bool) {
	svc.restartMu.Lock()
	defer svc.restartMu.Unlock()
	svc.enabled = enabled
	if enabled {
		o.must(svc.start(false))
		return
	}
	if o.program == "etcd" { // it ignores SIGTERM in some waits
		defer time.AfterFunc(requestTimeout, svc.Kill).Stop()
	}
	o.must(svc.member.Stop())
}

func (o *operator) stopAll() {
	for _, svc := range o.services[1:] {
		o.setEnabled(svc, false)
	}
	o.root.token.Store("") // a restored etcd would wait for the token's Raft index
}

// stopGracefully also looks for ghost locks, if the member can clean up.
func (o *operator) stopGracefully(machine int, before *expectation) error {
	svc := o.services[machine]
	stop := func() { o.setEnabled(svc, false) }
	rest := before.after(action{verb: "stop", machine: machine})
	if o.apps == nil || svc.outdated || !before.machines[machine].serves() || !rest.hasQuorum() {
		stop()
		return nil
	}
	return o.apps.checkStop(svc.Service, stop)
}

// do carries out an action, and checks the cluster and the applications.
func (o *operator) do(a action) error {
	if a.verb == "restore" || a.verb == "force" { // revisions and leases may go back
		if err := o.stopApplications(); err != nil {
			return err
		}
	}
	o.step++
	o.unchecked = append(o.unchecked, a)
	start := time.Now()
	err := o.actAndSettle(a)
	if err != nil || !o.expected.hasQuorum() {
		o.outageSince = cmp.Or(o.outageSince, start)
		return err
	}
	if slices.Contains([]string{"bootstrap", "restore", "force"}, a.verb) {
		err = o.asRoot(0, o.provision)
	}
	if err != nil || !o.runsApps {
		return err
	}
	return o.checkApplications(a)
}

// checkApplications checks them after an action, and prepares them for the next one.
func (o *operator) checkApplications(a action) (err error) {
	voters := o.cluster(expectedMachine.isVoterWithData)
	if o.apps == nil {
		o.outageSince = time.Time{}
		o.apps, err = startApplications(o.Site, voters)
		if err != nil {
			return err
		}
	}
	o.apps.setVoters(voters)
	switch {
	case o.hadLongOutage():
		err = o.apps.checkFully()
	case a.machine == 0: // the same waiters meet the next action, perhaps with a lapsed token
		err = o.apps.check()
	default:
		err = o.apps.check(&o.apps.short)
	}
	if err == nil {
		err = o.apps.fillQueues(o.cluster(expectedMachine.serves))
	}
	o.recordLosses()
	return err
}

// stopApplications checks them a last time, if the cluster serves.
func (o *operator) stopApplications() (err error) {
	if o.apps == nil {
		return nil
	}
	if o.outageSince.IsZero() {
		err = o.apps.checkFully()
	}
	o.apps.stop()
	o.recordLosses()
	o.apps = nil
	return err
}

// actAndSettle carries out an action, and waits for its expected outcome.
func (o *operator) actAndSettle(a action) error {
	for _, svc := range o.services[1:] {
		svc.logOffset = len(svc.Log())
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
func (o *operator) awaitRestart(svc *supervised, timeout time.Duration) {
	before := svc.restarts.Load()
	processtest.Poll(timeout, pollInterval, func() bool { return svc.restarts.Load() != before })
}

func (o *operator) await(attempt func() error) error {
	return retryFor(actionTimeout, 3*pollInterval, func() error {
		err := attempt()
		return cmp.Or(o.ledger.err(), err)
	})
}

// checkServing checks that each healthy member of a quorum has all writes, and accepts another.
func (o *operator) checkServing() error {
	for _, i := range o.expected.where(expectedMachine.healthy) {
		svc := o.services[i].Service
		var err error
		switch {
		case !o.expected.hasQuorum():
		case o.expected.machines[i].learner:
			request := &pb.RangeRequest{Key: []byte(prefix), Serializable: true}
			if o.expected.auth { // a learner refuses logins
				err = o.root.login(o.cluster(expectedMachine.serves)[0])
			}
			err = errors.Join(err, o.root.post(svc, "kv/range", request, &pb.RangeResponse{}))
		default:
			err = errors.Join(o.ledger.read(svc, math.MaxInt), o.ledger.put(svc), o.checkListed(svc))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (o *operator) checkListed(svc *Service) error {
	var list pb.MemberListResponse
	err := o.root.post(svc, "cluster/member/list", &pb.MemberListRequest{}, &list)
	if want := o.expected.count(expectedMachine.isMember); err == nil && len(list.Members) != want {
		return fmt.Errorf("%v lists %v, not %d members", svc, list.Members, want)
	}
	return err
}

// checkOneCluster ends a run.
func (o *operator) checkOneCluster() error {
	c := o.cluster(expectedMachine.isMember)
	return o.await(func() error { return errors.Join(checkMembers(c), checkHashes(c)) })
}

func (o *operator) act(a action, before *expectation) error {
	svc := o.services[a.machine]
	switch a.verb {
	case "bootstrap":
		o.bootstrap(firstToken, false)
		return nil
	case "snapshot":
		return o.await(o.saveSnapshot)
	case "move-leader":
		return o.await(func() error { return o.moveLeader(svc.Service) })
	case "rotate":
		return o.rotateCertificate(svc.Service)
	case "fill":
		return o.fillDisk(svc.Service)
	case "restore":
		o.stopAll()
		o.ledger.mayLoseAfter(o.snapshotAt)
		o.bootstrap(a.arg, true)
		return nil
	case "remove", "promote":
		return o.await(func() error { return o.changeMembers(a, before) })
	case "add":
		o.setEnabled(svc, false)
		if err := o.await(func() error { return o.changeMembers(a, before) }); err != nil {
			return err
		}
	case "force":
		o.stopAll()
		durable := o.ledger.lastReadAt(svc.Service)
		if svc.killedAt.After(durable) { // see "Recover from quorum loss"
			durable = durable.Add(-2 * electionTimeout)
		}
		o.ledger.mayLoseAfter(durable)
		svc.Set("ETCD_FORCE_NEW_CLUSTER=true")
		defer svc.Set("ETCD_FORCE_NEW_CLUSTER=false")
	case "kill", "wipe":
		o.killAndWipe(svc, a.arg)
	case "stop", "restart", "upgrade":
		if err := o.stopGracefully(a.machine, before); err != nil {
			return err
		}
		if a.verb == "upgrade" {
			svc.outdated = false
			svc.Machine.Install(o.Detcd())
		}
	default:
		return o.administer(a)
	}
	if a.verb == "add" || before.machines[a.machine].disk == unused {
		svc.Set("ETCD_INITIAL_CLUSTER_STATE=existing", "ETCD_INITIAL_CLUSTER="+o.initialCluster())
	}
	o.setEnabled(svc, o.expected.machines[a.machine].enabled)
	return nil
}

// killAndWipe kills a member, and deletes the paths that match pattern, one of wipePaths or empty.
func (o *operator) killAndWipe(svc *supervised, pattern string) {
	svc.restartMu.Lock()
	defer svc.restartMu.Unlock()
	svc.Kill()
	svc.killedAt = time.Now()
	if pattern == "" {
		return
	}
	paths, err := filepath.Glob(filepath.Join(svc.Get("ETCD_DATA_DIR"), pattern))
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

// bootstrap starts the expected members as a new cluster, and keeps the bootstrap flags.
func (o *operator) bootstrap(token string, restore bool) {
	initialMembers := o.expected.where(expectedMachine.serves)
	for _, i := range initialMembers {
		svc := o.services[i]
		svc.Set("ETCD_INITIAL_CLUSTER_STATE=new", "ETCD_INITIAL_CLUSTER_TOKEN="+token,
			"ETCD_INITIAL_CLUSTER="+o.initialCluster())
		if restore {
			o.killAndWipe(svc, ".")
			svc.Machine.Sh(fmt.Sprintf("%sutl snapshot restore %s --data-dir %s --name %s "+
				"--initial-advertise-peer-urls %s --initial-cluster %s --initial-cluster-token %s",
				o.program, snapshotPath, svc.Get("ETCD_DATA_DIR"), svc.Machine.Name, svc.peerURL(),
				o.initialCluster(), token))
		}
	}
	for _, i := range initialMembers {
		o.setEnabled(o.services[i], true)
	}
}

func (o *operator) saveSnapshot() error {
	svc := o.services[o.expected.where(expectedMachine.serves)[0]]
	o.snapshotAt = time.Now()
	if err := o.ledger.read(svc.Service, 1); err != nil { // a snapshot is not linearizable
		return err
	}
	ctx, cancel := context.WithTimeout(o.ctx, requestTimeout)
	defer cancel()
	config, err := svc.clientConfig("root", requestTimeout)
	o.must(err)
	_, err = snapshot.SaveWithVersion(ctx, zap.NewNop(), config, svc.Machine.Path(snapshotPath))
	return err
}

// changeMembers requests a change from another member, unless an earlier attempt has made it.
func (o *operator) changeMembers(a action, before *expectation) error {
	others := slices.DeleteFunc(before.where(expectedMachine.serves),
		func(i int) bool { return i == a.machine })
	via := o.services[others[0]].Service
	urls := []string{o.services[a.machine].peerURL()}
	var list pb.MemberListResponse
	if err := o.root.post(via, "cluster/member/list", &pb.MemberListRequest{}, &list); err != nil {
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
		request := &pb.MemberAddRequest{PeerURLs: urls, IsLearner: a.arg == "learner"}
		return o.root.post(via, path, request, &list)
	case a.verb == "remove" && listed != nil:
		return o.root.post(via, path, &pb.MemberRemoveRequest{ID: listed.ID}, &list)
	case a.verb == "promote" && listed.GetIsLearner():
		return o.root.post(via, path, &pb.MemberPromoteRequest{ID: listed.ID}, &list)
	}
	return nil
}
