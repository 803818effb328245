package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/websocket"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// This file has the scenarios of the JSON gateway, and of the other services of the client port.

// keptAlive has an idle connection for each caller, and asks for no compression.
var keptAlive = &http.Transport{MaxIdleConnsPerHost: 32, DisableCompression: true}

func jsonScenario() scenario {
	const largeKey = "large"
	largeValue := func(s *session) []byte { return valueSpec{bytes: 16 * s.n}.source().at(0, 0) }
	list := func(name string, r *pb.RangeRequest) step {
		return reading(name, perKey, func(s *session) int {
			s.getJSON(s.all(r))
			return s.n
		})
	}
	putJSON := func(s *session, key, value []byte) {
		s.callJSON("kv/put", &pb.PutRequest{Key: key, Value: value}, &pb.PutResponse{})
	}
	return scenario{name: "JSON", size: 3000, steps: []step{
		setup(func(s *session) {
			loadKeys(s)
			s.grant(1, longTTL)
			s.put([]byte(largeKey), largeValue(s))
		}),
		reading("get", perCall, func(s *session) int {
			return s.calls(s.callers, 200, func(i int) {
				s.getJSON(&pb.RangeRequest{Key: s.key(i)})
			})
		}),
		list("list", &pb.RangeRequest{}),
		list("keys_only", &pb.RangeRequest{KeysOnly: true}),
		reading("get of a large value", "KiB", func(s *session) int {
			s.getJSON(&pb.RangeRequest{Key: []byte(largeKey)})
			return s.n/64 + 1
		}),
		reading("keep-alive", perCall, func(s *session) int {
			return s.calls(s.callers, 200, func(int) {
				body := s.postJSON("lease/keepalive", &pb.LeaseKeepAliveRequest{ID: 1})
				var r pb.LeaseKeepAliveResponse
				s.check(decodeStreamed(json.NewDecoder(body), &r))
				s.record(r.TTL)
				s.drain(body)
			})
		}),
		reading("snapshot", perKey, func(s *session) int {
			s.drain(s.postJSON("maintenance/snapshot", &pb.SnapshotRequest{}))
			return s.n
		}),
		reading("watch catch-up", perEvent, func(s *session) int {
			w := s.watchJSON(s.since(0))
			defer w.close()
			w.await(1, s.n)
			return s.n
		}),
		writing("put to many watches", perEvent, func(s *session) int {
			return s.fanOut(s.n/100+1, s.watchJSON)
		}),
		writing("put to many websockets", perEvent, func(s *session) int {
			return s.fanOut(s.n/100+1, s.watchWebsocket)
		}),
		writing("put", perCall, func(s *session) int {
			return s.calls(s.callers, 2000, func(i int) { putJSON(s, s.key(i), s.value(i, 1)) })
		}),
		writing("put of a large value", "KiB", func(s *session) int {
			return (s.n/64 + 1) * s.calls(1, 50, func(i int) {
				putJSON(s, s.key(i), largeValue(s))
			})
		}),
		writing("txn of puts", perOp, func(s *session) int {
			t := &pb.TxnRequest{}
			for i := range opsPerTxn {
				t.Success = append(t.Success, putOp(s.key(i), s.value(i, 2)))
			}
			return opsPerTxn * s.calls(1, 100, func(int) {
				s.callJSON("kv/txn", t, &pb.TxnResponse{})
			})
		}),
	}}
}

func httpScenario() scenario {
	page := func(name, path string, transport http.RoundTripper) step {
		return reading(name, perCall, func(s *session) int {
			return s.calls(1, 20, func(int) {
				s.fetch(transport, "http://"+s.cluster.addrs[0]+path)
			})
		})
	}
	connecting := func(name string, dial func(*session) (*grpc.ClientConn, error)) step {
		return reading(name, perCall, func(s *session) int {
			return s.calls(1, 20, func(i int) {
				conn := s.must(dial(s))
				defer conn.Close()
				r := s.must(pb.NewKVClient(conn).Range(s.ctx, &pb.RangeRequest{Key: s.key(i)}))
				s.recordRange(pb.RangeRequest_KEY, r)
			})
		})
	}
	return scenario{name: "client port", size: 3000, tls: true, steps: []step{
		setup(func(s *session) { loadKeys(s) }),
		connecting("get on a new connection", func(s *session) (*grpc.ClientConn, error) {
			return connect(s.cluster.addrs[0])
		}),
		uncounted(connecting("get on a new TLS connection", connectTLS)),
		page("/health", "/health", keptAlive),
		page("/health on a new connection", "/health", &http.Transport{DisableKeepAlives: true}),
		page("/readyz", "/readyz", keptAlive),
		page("/version", "/version", keptAlive),
		uncounted(page("/metrics", "/metrics", keptAlive)),
		uncounted(page("/metrics with gzip", "/metrics", &http.Transport{})),
	}}
}

func connectTLS(s *session) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+s.cluster.tlsAddrs[0],
		grpc.WithTransportCredentials(credentials.NewTLS(s.cluster.tls)))
}

// fetch returns the body of a successful GET.
func (s *session) fetch(transport http.RoundTripper, url string) []byte {
	request := s.must(http.NewRequestWithContext(s.ctx, http.MethodGet, url, nil))
	response := s.must(transport.RoundTrip(request))
	defer response.Body.Close()
	body := s.must(io.ReadAll(response.Body))
	if response.StatusCode != http.StatusOK {
		s.check(fmt.Errorf("%s: %s: %s", url, response.Status, body))
	}
	return body
}

// drain reads a body to its end, so that its connection is reused.
func (s *session) drain(body io.ReadCloser) {
	defer body.Close()
	s.must(io.Copy(io.Discard, body))
}

func (s *session) gateway() *jsonClient {
	return &jsonClient{http: http.Client{Transport: keptAlive}, endpoints: s.cluster.addrs}
}

func (s *session) postJSON(path string, request proto.Message) io.ReadCloser {
	return s.must(s.gateway().post(s.ctx, path, request))
}

func (s *session) callJSON(path string, request, response proto.Message) {
	s.check(s.gateway().call(s.ctx, path, request, response))
}

func (s *session) getJSON(r *pb.RangeRequest) {
	var response pb.RangeResponse
	s.callJSON("kv/range", r, &response)
	s.recordRange(pb.RangeRequest_KEY, &response)
}

// watchJSON is a watchOpener.
func (s *session) watchJSON(r *pb.WatchCreateRequest) *featureWatch {
	return s.decodeWatch(s.postJSON("watch", createRequest(r)))
}

// watchWebsocket is a watchOpener.
func (s *session) watchWebsocket(r *pb.WatchCreateRequest) *featureWatch {
	addr := s.cluster.addrs[0]
	config := s.must(websocket.NewConfig("ws://"+addr+"/v3/watch", "http://"+addr))
	conn := s.must(config.DialContext(s.ctx))
	context.AfterFunc(s.ctx, func() { conn.Close() })
	s.must(conn.Write(s.must(protojson.Marshal(createRequest(r)))))
	return s.decodeWatch(conn)
}

func (s *session) decodeWatch(stream io.ReadCloser) *featureWatch {
	decoder := json.NewDecoder(stream)
	receive := func() *pb.WatchResponse {
		var r pb.WatchResponse
		s.check(decodeStreamed(decoder, &r))
		return &r
	}
	return &featureWatch{s: s, receive: receive, close: func() { stream.Close() }}
}
