package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
)

// README.md states these values: change both together.
const (
	grayMeasure        = 15 * time.Second // requests that are due in this time count
	grayRequestTimeout = 5 * time.Second  // of a request
	graySettle         = 5 * time.Second  // the time that a cluster has to react to the fault
	grayLeaseTTL       = 10               // seconds
)

// grayWarmUp lets the clients connect to all their endpoints before the fault.
const grayWarmUp = time.Second

// The cold keys are too large for detcd to keep in memory.
const coldKeys, coldValueBytes = 3000, 8 << 10

// grayLoad is a row of the matrix: it measures how one fault, at one load, affects the clients of
// three members.
type grayLoad struct {
	fault        grayFault
	heavy        bool
	clients      []string // keys of grayClients
	measure      time.Duration
	randomValues bool
	// These are nil outside the process of a trial. run fills result.
	hosts  *hosts
	result *grayResult
}

func (grayLoad) kind() string              { return "gray" }
func (l grayLoad) label() string           { return l.fault.name + ", " + l.level() }
func (l grayLoad) duration() time.Duration { return l.measure }
func (l grayLoad) conditions() conditions  { return conditions{hosts: l.hosts} }

func (l grayLoad) values(bytes int) valueSpec {
	return valueSpec{bytes: bytes, random: l.randomValues}
}

// level returns the row's value of -gray-loads.
func (l grayLoad) level() string {
	if l.heavy {
		return "heavy"
	}
	return "light"
}

func (l grayLoad) bulk() bulkLoad {
	if !l.heavy {
		return bulkLoad{}
	}
	return cmp.Or(l.fault.bulk, heavyLoad)
}

func (l grayLoad) leader() int {
	if l.fault.onLeader {
		return sickMember
	}
	return 1
}

func (l grayLoad) prepare(ctx context.Context, c *cluster) error {
	if l.fault.coldReads {
		cold := keySpec{space: coldKeys, values: l.values(coldValueBytes)}
		if err := c.preload(ctx, cold); err != nil {
			return err
		}
	}
	return c.moveLeader(ctx, l.leader())
}

// grayTrial is the state of one run. Its clients last until the process exits.
type grayTrial struct {
	grayLoad
	cluster *cluster
	members []*grpc.ClientConn // for the setup and for observations
	log     *log.Logger        // logs faults and failed requests, next to the server logs
	begin   time.Time          // of the fault
	streams []*grayStreams
	// stopped marks the members that the fault itself has stopped. Only the injector writes it.
	stopped [clientHost]bool

	mu                  sync.Mutex
	samples             map[string][]*graySample // by client
	polls               map[string]int           // by client
	busyPuts, quietPuts map[int64]time.Time      // by revision, when it was acknowledged
	leaders             map[uint64]uint64        // by term; 0 if none was seen
	checks              map[string]bool
	worstDelay          time.Duration
}

func (l grayLoad) newTrial(c *cluster) (*grayTrial, error) {
	file, err := openLog(filepath.Join(filepath.Dir(c.logs[0]), "clients.log"))
	if err != nil {
		return nil, err
	}
	t := &grayTrial{
		grayLoad:  l,
		cluster:   c,
		log:       log.New(file, "", log.Ltime|log.Lmicroseconds|log.LUTC),
		samples:   map[string][]*graySample{},
		polls:     map[string]int{},
		busyPuts:  map[int64]time.Time{},
		quietPuts: map[int64]time.Time{},
		leaders:   map[uint64]uint64{},
		checks:    map[string]bool{},
	}
	for _, addr := range c.addrs {
		conn, err := connect(addr)
		if err != nil {
			return nil, err
		}
		t.members = append(t.members, conn)
	}
	return t, nil
}

func (l grayLoad) run(ctx context.Context, c *cluster, started func()) ([]figure, error) {
	t, err := l.newTrial(c)
	if err != nil {
		return nil, err
	}
	trialCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := t.startClients(trialCtx); err != nil {
		return nil, err
	}
	t.sleepUntil(ctx, -grayWarmUp/4)
	leader := t.observeLeader(ctx)
	if leader != l.leader() {
		return nil, fmt.Errorf("member %d has lost the leadership before the fault", l.leader())
	}
	t.sleepUntil(ctx, 0)

	started()
	t.log.Printf("fault %s begins at member %d; the leader is %d", l.fault.name, sickMember, leader)
	injectErr := make(chan error, 1)
	go func() { injectErr <- l.fault.inject(trialCtx, t) }()
	*l.result = t.observe(trialCtx)
	t.log.Print("the measurement ends")
	cancel()
	if err := cmp.Or(<-injectErr, ctx.Err()); err != nil {
		return nil, err
	}
	l.result.Exited = t.exitedMembers()
	return l.result.figures(), nil
}

// startClients starts the requests, watches and lease renewals, which run until ctx is done. It
// schedules the fault.
func (t *grayTrial) startClients(ctx context.Context) error {
	clients := map[string]grayClient{}
	for _, name := range t.clients {
		for member := range t.members {
			// One kind of client is enough to cover the streams of the healthy members.
			if member != sickMember && name != nameClientV3 {
				continue
			}
			endpoints := slices.Concat(t.cluster.addrs[member:], t.cluster.addrs[:member])
			client, unpin, err := grayClients[name](endpoints)
			if err == nil {
				err = t.openStreams(ctx, client, &grayStreams{client: name, member: member})
			}
			if err != nil {
				return err
			}
			unpin()
			if member == sickMember {
				clients[name] = client
			}
		}
	}
	if err := t.compactPastQuietWatches(ctx); err != nil {
		return fmt.Errorf("compact: %w", err)
	}
	if t.fault.before != nil {
		if err := t.fault.before(ctx, t); err != nil {
			return err
		}
	}
	// The random part lets the fault begin at any phase of the members' timers.
	t.begin = time.Now().Add(grayWarmUp + rand.N(time.Second))
	for name, client := range clients {
		go t.sendRequests(ctx, name, client)
		go t.poll(ctx, name, client)
	}
	return t.startBulkLoad(ctx)
}

// within reports whether an instant lies between an offset and the end of the measurement.
func (t *grayTrial) within(from time.Duration, at time.Time) bool {
	offset := at.Sub(t.begin)
	return offset >= from && offset < t.measure
}

// sleepUntil waits for an offset from the beginning of the fault.
func (t *grayTrial) sleepUntil(ctx context.Context, offset time.Duration) {
	sleep(ctx, time.Until(t.begin.Add(offset)))
}

func (t *grayTrial) locked(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f()
}

// atAllMembers calls f concurrently, so that a hung member does not delay the others.
func (t *grayTrial) atAllMembers(
	ctx context.Context, timeout time.Duration, f func(ctx context.Context, member int),
) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var calls sync.WaitGroup
	for member := range t.members {
		calls.Go(func() { f(ctx, member) })
	}
	calls.Wait()
}
