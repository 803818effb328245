package pressure

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/gorilla/websocket"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

type load struct {
	name    string
	members int
	run     func(*member) error
}

var loads = []load{
	{"one list of 84 MB", 1, func(m *member) error { return m.lists(1, 90_000, 900) }},
	{"1,000 lists of 9 MB", 1, func(m *member) error { return m.lists(1000, 30_000, 280) }},
	{"16 JSON lists of 3 MB", 1, (*member).jsonLists},
	{"three members, mixed, with a snapshot", 3, (*member).mixed},
	{"three members import 600 MiB", 3, func(m *member) error { return m.grpcPuts(600, 4, 200) }},
	{"200 JSON puts of 1 MiB", 1, (*member).jsonPuts},
	{"200 websocket puts of 1 MiB", 1, (*member).websocketPuts},
	{"20 unread RangeStreams", 1, (*member).unreadStreams},
	{"300 watchers resume", 1, (*member).resumingWatchers},
	{"1,000 connections stop reading", 1, (*member).stalledConnections},
}

func (m *member) lists(clients, keys, size int) error {
	if err := m.fill(keys, size); err != nil {
		return err
	}
	conns := m.dial(clients)
	return parallel(clients, func(i int) error { return list(m.ctx, conns[i], keys, size) })
}

func (m *member) post(path, body string, response any) error {
	r, err := http.NewRequestWithContext(m.ctx, http.MethodPost, m.url()+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	r.Close = true
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	return json.NewDecoder(resp.Body).Decode(response)
}

func (m *member) jsonLists() error {
	const keys = 3000
	if err := m.fill(keys, 900); err != nil {
		return err
	}
	return parallel(16, func(int) error {
		var response struct{ Kvs []struct{} }
		err := m.post("/v3/kv/range", `{"key":"Lw==","range_end":"MA=="}`, &response)
		if err == nil && len(response.Kvs) != keys {
			err = fmt.Errorf("a list has %d keys, not %d", len(response.Kvs), keys)
		}
		return err
	})
}

// puts stores n values of 1 MiB at once, and reads each back.
func (m *member) puts(n int, put func(i int, key, value string) error) error {
	value := randomValue(1 << 20)
	if err := parallel(n, func(i int) error { return put(i, key(i), value) }); err != nil {
		return err
	}
	for i := range n {
		r, err := m.client.Get(m.ctx, key(i))
		if err != nil {
			return err
		}
		if len(r.Kvs) != 1 || string(r.Kvs[0].Value) != value || r.Kvs[0].Version != 1 {
			return fmt.Errorf("key %s was not stored exactly once", key(i))
		}
	}
	return nil
}

// grpcPuts makes n puts, with limited concurrency.
func (m *member) grpcPuts(n, connections, concurrency int) error {
	conns, permits := m.dial(connections), make(chan struct{}, concurrency)
	return m.puts(n, func(i int, key, value string) error {
		permits <- struct{}{}
		defer func() { <-permits }()
		r := &pb.PutRequest{Key: []byte(key), Value: []byte(value)}
		_, err := pb.NewKVClient(conns[i%connections]).Put(m.ctx, r)
		return err
	})
}

// mixed stores as much as docs/sizing.md allows, and then lists and puts at two members. The third
// is down until it needs a snapshot, and catches up under that load.
func (m *member) mixed() error {
	const keys, size, page, clients = 115_000, 900, 10_000, 120
	if err := m.fill(keys, size); err != nil {
		return err
	}
	lagging, value := m.members[2], []byte(randomValue(1<<20))
	conns := append(m.dial(clients/2), m.members[1].dial(clients/2)...)
	round := func() error {
		// The leader retains as much WAL for followers as its state's size, so keep the state
		// small.
		r, err := m.client.Get(m.ctx, "revision")
		if err == nil {
			_, err = m.client.Compact(m.ctx, r.Header.Revision)
		}
		if err != nil {
			return err
		}
		return parallel(clients, func(i int) (err error) {
			if i%2 == 0 {
				return list(m.ctx, conns[i], page, size)
			}
			r := &pb.PutRequest{Key: fmt.Append(nil, "large", i%8), Value: value}
			_, err = pb.NewKVClient(conns[i]).Put(m.ctx, r)
			return err
		})
	}
	err := errors.Join(round(), lagging.check())
	lagging.process.Kill()
	for i := 0; i < 7 && err == nil; i++ {
		err = round()
	}
	started := make(chan error, 1)
	go func() { started <- startAll([]*member{lagging}) }()
	for i := 0; i < 6 && len(started) == 0 && err == nil; i++ {
		err = round()
	}
	if err = errors.Join(err, <-started); err != nil {
		return err
	}
	if log, _ := os.ReadFile(lagging.process.Log()); !bytes.Contains(log, []byte("installed snapshot")) {
		return errors.New("the third member has caught up without a snapshot")
	}
	return list(m.ctx, lagging.dial(1)[0], page, size)
}

func (m *member) jsonPuts() error {
	return m.puts(200, func(_ int, key, value string) error {
		body, _ := json.Marshal(map[string][]byte{"key": []byte(key), "value": []byte(value)})
		return m.post("/v3/kv/put", string(body), new(struct{}))
	})
}

func (m *member) websocketPuts() error {
	return m.puts(200, func(_ int, key, value string) error {
		c, _, err := websocket.DefaultDialer.DialContext(m.ctx, "ws://"+m.address+"/v3/kv/put", nil)
		if err != nil {
			return err
		}
		defer c.Close()
		defer context.AfterFunc(m.ctx, func() { c.Close() })()
		err = c.WriteJSON(map[string][]byte{"key": []byte(key), "value": []byte(value)})
		if err == nil {
			_, _, err = c.ReadMessage() // puts checks the effect
		}
		return err
	})
}

func (m *member) unreadStreams() error {
	if err := m.fill(50, 130_000); err != nil {
		return err
	}
	kv := pb.NewKVClient(m.dial(1, grpc.WithInitialWindowSize(64<<10))[0])
	for range 20 {
		if _, err := kv.RangeStream(m.ctx, allKeys); err != nil {
			return err
		}
	}
	return m.checkServing(kv, []byte(key(0)))
}

// checkServing checks for two seconds that gets, and puts with prev_kv, succeed.
func (m *member) checkServing(kv pb.KVClient, largeKey []byte) error {
	for range 10 {
		time.Sleep(200 * time.Millisecond)
		put := &pb.PutRequest{Key: []byte("small"), Value: make([]byte, 8<<10), PrevKv: true}
		if _, err := kv.Put(m.ctx, put); err != nil {
			return fmt.Errorf("put: %w", err)
		}
		if _, err := kv.Range(m.ctx, &pb.RangeRequest{Key: put.Key}); err != nil {
			return fmt.Errorf("get: %w", err)
		}
	}
	if _, err := kv.Range(m.ctx, &pb.RangeRequest{Key: largeKey}); err != nil {
		return fmt.Errorf("large get: %w", err)
	}
	return nil
}

func (m *member) resumingWatchers() error {
	const keys = 1500
	if err := m.fill(keys, 900); err != nil {
		return err
	}
	create := &pb.WatchCreateRequest{Key: allKeys.Key, RangeEnd: allKeys.RangeEnd,
		StartRevision: 1}
	conns := m.dial(300)
	return parallel(len(conns), func(i int) error {
		w, err := pb.NewWatchClient(conns[i]).Watch(m.ctx)
		if err == nil {
			err = w.Send(&pb.WatchRequest{
				RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
		}
		for seen := 0; err == nil && seen < keys; {
			var r *pb.WatchResponse
			r, err = w.Recv()
			for _, e := range r.GetEvents() {
				if string(e.Kv.Key) != key(seen) {
					return fmt.Errorf("event %d has the key %s", seen, e.Kv.Key)
				}
				seen++
			}
		}
		return err
	})
}

// stalledConnections stalls half of its clients at the HTTP/2 window, and half at the TCP window.
func (m *member) stalledConnections() error {
	const keys, size = 30_000, 280
	if err := m.fill(keys, size); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(m.ctx)
	defer cancel()
	events := m.client.Watch(ctx, "small", clientv3.WithRev(1))
	conns := append(m.dial(500, grpc.WithInitialWindowSize(64<<10)), m.dial(500, stalledDialOptions(ctx)...)...)
	err := parallel(len(conns), func(i int) error {
		unread := &grpc.StreamDesc{ServerStreams: true}
		s, err := conns[i].NewStream(ctx, unread, pb.KV_Range_FullMethodName)
		if err != nil {
			return err
		}
		return s.SendMsg(allKeys)
	})
	other := m.dial(1)[0]
	if err == nil {
		err = m.checkServing(pb.NewKVClient(other), []byte(key(0)))
	}
	if err != nil {
		return err
	}
	if r := <-events; len(r.Events) == 0 {
		return fmt.Errorf("a watch has no events: %v", r.Err())
	}
	return list(ctx, other, keys, size)
}
