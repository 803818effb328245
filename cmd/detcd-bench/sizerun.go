package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
)

// sizeRun is a sizeLoad on one contender. Its methods record the first error in err, and stop
// waiting after it, so that a row reads as a list of steps.
type sizeRun struct {
	sizeLoad
	c        *cluster
	conn     *grpc.ClientConn // to member 0
	down     int              // the member that was killed on purpose, or -1
	linkRate float64          // bytes per second of a peer connection, or 0 for no limit
	figures  []figure
	err      error
}

func (r *sizeRun) check(err error) { r.err = cmp.Or(r.err, err) }
func (r *sizeRun) isEtcd() bool    { return r.c.name == nameEtcd }

// add records a figure. It also logs it, so that a later failure does not lose it.
func (r *sizeRun) add(name, format string, value float64) {
	if r.err == nil {
		f := figure{name, value, func(v float64) string { return fmt.Sprintf(format, v) }, ""}
		r.figures = append(r.figures, f)
		fmt.Fprintf(os.Stderr, "%s, %s: %s: %s\n", r.name, r.c.name, name, f.format(value))
	}
}

func (r *sizeRun) addCount(name string, n int)      { r.add(name, "%.0f", float64(n)) }
func (r *sizeRun) addMB(name string, bytes float64) { r.add(name, "%.1f MB", bytes/1e6) }

// step records the duration of do.
func (r *sizeRun) step(name string, do func() error) {
	if r.err != nil {
		return
	}
	begin := time.Now()
	r.check(do())
	if r.err != nil {
		r.err = fmt.Errorf("%s: %w", name, r.err)
	}
	r.add(name, "%.2f s", time.Since(begin).Seconds())
}

// retry repeats try until it succeeds, ctx is done, or a member exits.
func (r *sizeRun) retry(ctx context.Context, try func() error) error {
	for n := 1; r.err == nil; n++ {
		err := try()
		if err == nil || ctx.Err() != nil {
			return err
		}
		for i, exited := range r.c.exited {
			select {
			case <-exited:
				if i != r.down {
					return fmt.Errorf("member %d exited:\n%s", i, tail(r.c.logs[i]))
				}
			default:
			}
		}
		if n%300 == 0 {
			fmt.Fprintf(os.Stderr, "%s, %s: waiting: %v\n", r.name, r.c.name, err)
		}
		sleep(ctx, 200*time.Millisecond)
	}
	return r.err
}

// call retries a request to member i.
func (r *sizeRun) call(ctx context.Context, i int, try func(*grpc.ClientConn) error) error {
	conn, err := connect(r.c.addrs[i])
	if err != nil {
		return err
	}
	defer conn.Close()
	return r.retry(ctx, func() error {
		conn.ResetConnectBackoff()
		return try(conn)
	})
}

// status returns nil after an error.
func (r *sizeRun) status(ctx context.Context, i int) (s *pb.StatusResponse) {
	r.check(r.call(ctx, i, func(conn *grpc.ClientConn) (err error) {
		s, err = pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
		return err
	}))
	return s
}

// touch updates one key through member i, and returns the new revision.
func (r *sizeRun) touch(ctx context.Context, i int) (revision int64) {
	r.check(r.call(ctx, i, func(conn *grpc.ClientConn) (err error) {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // a dead leader never responds
		defer cancel()
		revision, err = plainClient{conn}.put(ctx, string(dataKey(0)), string(r.data.value(nil, 0)))
		return err
	}))
	return revision
}

// countKeys counts the keys of the dataset at member i, linearizably.
func (r *sizeRun) countKeys(ctx context.Context, i int) (n int) {
	request := &pb.RangeRequest{Key: []byte(dataPrefix), RangeEnd: []byte(dataEnd), CountOnly: true}
	r.check(r.call(ctx, i, func(conn *grpc.ClientConn) error {
		resp, err := pb.NewKVClient(conn).Range(ctx, request)
		n = int(resp.GetCount())
		return err
	}))
	return n
}

func (r *sizeRun) checkKeys(ctx context.Context, i, want int) {
	got := r.countKeys(ctx, i)
	if got != want {
		r.check(fmt.Errorf("member %d has %d keys, want %d", i, got, want))
	}
}

// cpu returns the CPU-seconds of member i.
func (r *sizeRun) cpu(i int) float64 {
	d, err := exactCPU(r.c.pids()[i])
	r.check(err)
	return d.Seconds()
}

// awaitIdle waits for at most two minutes until background work is done, so that its cost is
// charged to the step that caused it.
func (r *sizeRun) awaitIdle(ctx context.Context) {
	for range 120 {
		before, _ := r.c.exactCPU() // the next request reports an exited member
		sleep(ctx, time.Second)
		after, _ := r.c.exactCPU()
		if after-before < time.Duration(len(r.c.procs))*30*time.Millisecond {
			return
		}
	}
}

// logged counts a text in all server logs.
func (r *sizeRun) logged(text string) (n int) {
	for _, path := range r.c.logs {
		log, err := os.ReadFile(path)
		r.check(err)
		n += bytes.Count(log, []byte(text))
	}
	return n
}

// awaitLog waits until a text has been logged more than n times.
func (r *sizeRun) awaitLog(ctx context.Context, text string, n int) error {
	return r.retry(ctx, func() error {
		if r.logged(text) <= n {
			return fmt.Errorf("no member has logged %q", text)
		}
		return nil
	})
}

// transfers returns the number of snapshot transfers begun. It fails the row if there is none.
func (r *sizeRun) transfers() int {
	n := r.logged("sending snapshot to a follower") + r.logged("sending merged snapshot")
	if n == 0 {
		r.check(errors.New("no snapshot was sent: the load must exceed one WAL segment"))
	}
	return n
}

// flagOf returns the value of a flag that member i has as two arguments.
func (r *sizeRun) flagOf(i int, name string) string {
	return r.c.argv[i][slices.Index(r.c.argv[i], name)+1]
}

// fileBytes returns the size of member i's files that match, except for the WAL.
func (r *sizeRun) fileBytes(i int, pattern string) (sum float64) {
	paths, err := filepath.Glob(filepath.Join(r.flagOf(i, "--data-dir"), "member", "*", pattern))
	r.check(err)
	for _, path := range paths {
		if !strings.HasPrefix(filepath.Base(filepath.Dir(path)), "wal") {
			size, err := dirSize(path)
			r.check(err)
			sum += float64(size)
		}
	}
	return sum
}

// stored returns the size of detcd's value files, or of etcd's backend.
func (r *sizeRun) stored(i int) float64 {
	if r.isEtcd() {
		return r.fileBytes(i, "db")
	}
	return r.fileBytes(i, "*.val")
}

// sentBytes returns the bytes that member 0 has sent to its peers.
func (r *sizeRun) sentBytes() (sum float64) {
	client := http.Client{Timeout: time.Minute}
	resp, err := client.Get("http://" + r.c.addrs[0] + "/metrics")
	if err != nil {
		r.check(err)
		return 0
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	r.check(err)
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "etcd_network_peer_sent_bytes_total{") {
			n, err := strconv.ParseFloat(strings.Fields(line)[1], 64)
			r.check(err)
			sum += n
		}
	}
	return sum
}

// releaseLog makes the only member drop the start of its Raft log, so that a new member needs a
// snapshot.
func (r *sizeRun) releaseLog(ctx context.Context) {
	if r.isEtcd() { // it trims its log every 100 entries
		for n := r.status(ctx, 0).GetRaftIndex(); n < r.etcdLogEntries()+300; n++ {
			r.check(r.appendEntry(ctx))
		}
	} else {
		sleep(ctx, r.settle)
		saved := r.logged("saved snapshot")
		r.touch(ctx, 0) // an unchanged state is not saved again
		_, err := pb.NewMaintenanceClient(r.conn).Defragment(ctx, &pb.DefragmentRequest{})
		r.check(err)
		r.check(r.awaitLog(ctx, "saved snapshot", saved))
	}
	r.awaitIdle(ctx)
}

// appendEntry appends a Raft entry that changes nothing.
func (r *sizeRun) appendEntry(ctx context.Context) error {
	_, err := pb.NewKVClient(r.conn).DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte("absent")})
	return err
}

// reconfigure retries a membership change. The error done means that an earlier attempt worked.
func (r *sizeRun) reconfigure(ctx context.Context, done error, try func(pb.ClusterClient) error) {
	r.check(r.call(ctx, 0, func(conn *grpc.ClientConn) error {
		err := try(pb.NewClusterClient(conn))
		if errors.Is(rpctypes.Error(err), done) {
			return nil
		}
		return err
	}))
}

// addLearner starts a new last member, with member 0's flags and these.
func (r *sizeRun) addLearner(ctx context.Context, flags ...string) error {
	ports, err := freePorts(2)
	if err != nil {
		return err
	}
	i := len(r.c.procs)
	name := fmt.Sprint("m", i)
	dir := filepath.Join(filepath.Dir(r.c.logs[0]), name)
	peer := "http://" + conditions{}.address(i, ports[0])
	addr := conditions{}.address(i, ports[1])
	members := name + "=" + peer
	for j := range i {
		members += fmt.Sprintf(",m%d=%s", j, r.flagOf(j, "--initial-advertise-peer-urls"))
	}
	argv := slices.Concat(r.c.argv[0], flags, r.slowLink(ctx, peer))
	for flag, value := range map[string]string{
		"--name": name, "--data-dir": dir,
		"--listen-peer-urls": peer, "--initial-advertise-peer-urls": peer,
		"--listen-client-urls": "http://" + addr, "--advertise-client-urls": "http://" + addr,
		"--initial-cluster": members, "--initial-cluster-state": "existing",
	} {
		argv[slices.Index(argv, flag)+1] = value
	}
	r.reconfigure(ctx, rpctypes.ErrPeerURLExist, func(c pb.ClusterClient) error {
		_, err := c.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{peer}, IsLearner: true})
		return err
	})
	return cmp.Or(r.err, r.c.start(argv[0], argv[1:], dir+".log", addr))
}

// awaitCatchUp waits until the last member has the snapshot, and then the writes made meanwhile.
func (r *sizeRun) awaitCatchUp(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { // a new etcd member may not serve until an entry follows its snapshot
		for r.isEtcd() && ctx.Err() == nil {
			_ = r.appendEntry(ctx)
			sleep(ctx, 200*time.Millisecond)
		}
	}()
	for range 2 {
		want, err := revisionAt(ctx, r.c.addrs[0])
		if err != nil {
			return err
		}
		err = r.call(ctx, len(r.c.procs)-1, func(conn *grpc.ClientConn) error {
			s, err := pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
			if err == nil && s.Header.Revision < want {
				err = fmt.Errorf("the new member is at revision %d of %d", s.Header.Revision, want)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *sizeRun) join(ctx context.Context, flags ...string) error {
	if err := r.addLearner(ctx, flags...); err != nil {
		return err
	}
	return r.awaitCatchUp(ctx)
}

// slowLink serves a peer URL with a relay of linkRate until ctx is done. It returns the flag that
// moves the member behind the relay.
func (r *sizeRun) slowLink(ctx context.Context, peerURL string) []string {
	if r.linkRate == 0 {
		return nil
	}
	listener, err := net.Listen("tcp", strings.TrimPrefix(peerURL, "http://"))
	if err != nil {
		r.check(err)
		return nil
	}
	context.AfterFunc(ctx, func() { listener.Close() })
	ports, err := freePorts(1)
	if err != nil {
		r.check(err)
		return nil
	}
	b := &balancer{backends: []string{conditions{}.address(0, ports[0])}}
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go b.forward(&slowConn{conn, pacer{rate: r.linkRate}, pacer{rate: r.linkRate}})
		}
	}()
	return []string{"--listen-peer-urls=http://" + b.backends[0]}
}

// pacer limits a stream to rate bytes per second. It allows a short burst, as sleeps overshoot.
type pacer struct {
	rate float64
	due  time.Time
}

func (p *pacer) wait(bytes int) {
	delay := max(time.Until(p.due), -100*time.Millisecond) + transferTime(float64(bytes), p.rate)
	p.due = time.Now().Add(delay)
	time.Sleep(delay)
}

type slowConn struct {
	net.Conn
	in, out pacer
}

func (c *slowConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.in.wait(n)
	return n, err
}

func (c *slowConn) Write(b []byte) (int, error) {
	c.out.wait(len(b))
	return c.Conn.Write(b)
}

// backupFlags creates a bucket, and returns the flags that enable continuous backup to it.
func (r *sizeRun) backupFlags() []string {
	if r.isEtcd() {
		return nil
	}
	r.c.bucket = filepath.Join(filepath.Dir(r.c.logs[0]), "bucket")
	r.check(os.MkdirAll(r.c.bucket, 0o700))
	return []string{"--backup-to=" + bucketURL(r.c.bucket)}
}

// restartFirst starts the killed member 0 with more flags, and waits until it serves.
func (r *sizeRun) restartFirst(ctx context.Context, flags ...string) error {
	r.c.argv[0] = append(r.c.argv[0], flags...)
	r.check(r.c.restart(0))
	r.down = -1
	r.checkKeys(ctx, 0, r.data.keys)
	return r.err
}
