package main

import (
	"bytes"
	"context"
	"encoding/gob"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// This file has the scenarios of programs other than the server: the tools, the proxy, and a
// program that embeds a member.

// snapshotFile is in the session's directory.
const snapshotFile = "saved.db"

func toolsScenario() scenario {
	// running counts only the tool. Outputs must be equal from the first occurrence of from, as
	// headers have the cluster's id. Without from, they are not compared.
	running := func(program, line, unit, from string) step {
		name := program + " " + line
		return step{name: name, unit: unit, toolOnly: true, run: func(s *session) int {
			args := strings.Fields(strings.Replace(line, "PREFIX", s.prefix, 1))
			if program == programCtl {
				args = append(args, s.endpointsFlag())
			}
			output := s.tool(program, args...)
			if from != "" {
				_, compared, found := bytes.Cut(output, []byte(from))
				if !found {
					s.check(fmt.Errorf("the output lacks %q: %.200q", from, output))
				}
				s.record(0, compared)
			}
			if unit == perCall {
				return 1
			}
			return s.n
		}}
	}
	prefix := func(s *session) string { return s.prefix }
	mirrored := func(s *session) int { return s.n/40 + 1 } // it puts them one at a time
	programs := []string{programCtl, programUtl}
	return scenario{name: "tools", size: 8000, programs: programs, steps: []step{
		setup(func(s *session) {
			loadKeys(s)
			s.tool(programCtl, s.endpointsFlag(), "snapshot", "save", snapshotFile)
		}),
		uncounted(running(programCtl, "version", perCall, "")),
		uncounted(running(programCtl, "get absent", perCall, "")),
		uncounted(running(programCtl, "endpoint status -w table", perCall, "")),
		running(programCtl, "get --prefix PREFIX", perKey, "/"),
		running(programCtl, "get --prefix PREFIX --keys-only", perKey, "/"),
		running(programCtl, "get --prefix PREFIX --hex", perKey, `\x`),
		running(programCtl, "get --prefix PREFIX -w json", perKey, `"kvs"`),
		running(programCtl, "get --prefix PREFIX -w fields", perKey, `"Key"`),
		running(programCtl, "get --prefix PREFIX -w protobuf", perKey, "/registry/"),
		running(programCtl, "snapshot save other.db", perKey, ""),
		inspecting("du", perKey, prefix),
		inspecting("find", perKey, func(*session) string { return "*a*b*c*" }),
		inspecting("history --prefix", perKey, prefix),
		inspecting("blame --prefix", perKey, prefix),
		uncounted(running(programUtl, "version", perCall, "")),
		running(programUtl, "snapshot status "+snapshotFile, perKey, ""),
		uncounted(step{name: "utl snapshot restore", unit: perKey, toolOnly: true,
			run: func(s *session) int {
				s.restoreSnapshot()
				return s.n
			}}),
		writing("restore and first start", perKey, func(s *session) int {
			s.startMember(s.restoreSnapshot())
			return s.n
		}),
		// etcdutl opens the file for writing, which would spoil its checksum for a restore.
		running(programUtl, "hashkv "+snapshotFile, perKey, ""),
		setup(func(s *session) {
			s.stopHelpers()
			s.load(mirrored(s), func(i int) *pb.RequestOp {
				return putOp(append([]byte("source"), s.key(i)...), s.value(i, 0))
			})
			s.replaceWatchers(1, func(int) *pb.WatchCreateRequest {
				return &pb.WatchCreateRequest{Key: []byte("mirror"), RangeEnd: []byte("n")}
			})
		}),
		writing("ctl make-mirror", perKey, func(s *session) int {
			defer s.stopHelpers()
			return s.awaitWatchers(mirrored(s), func() {
				s.startHelper("", s.programs[programCtl], s.endpointsFlag(), "make-mirror",
					"--prefix=source", "--dest-prefix=mirror", s.cluster.addrs[0])
			})
		}),
	}}
}

// inspecting runs one of detcd's own commands, so only its growth is judged.
func inspecting(command, unit string, argument func(*session) string) step {
	return step{name: "ctl " + command, unit: unit, detcdOnly: true, run: func(s *session) int {
		s.tool(programCtl, append(strings.Fields(command), argument(s), s.endpointsFlag())...)
		return s.n
	}}
}

func (s *session) endpointsFlag() string { return "--endpoints=" + s.cluster.addrs[0] }

// proxyScenario measures the proxy together with the member.
func proxyScenario() scenario {
	return scenario{name: "proxy", size: 3000, programs: []string{programProxy}, steps: []step{
		setup(func(s *session) {
			loadKeys(s)
			addr := s.freeAddr()
			s.startHelper(addr, s.programs[programProxy], "grpc-proxy", "start", s.endpointsFlag(),
				"--listen-addr="+addr, "--advertise-client-url="+addr,
				"--data-dir="+filepath.Join(s.dir, "proxy"))
			s.check(s.helpers.awaitRevision(s.ctx, &pb.RangeRequest{Key: s.key(0)}, 1))
			s.connect(addr)
		}),
		uncounted(reading("get", perCall, getKeys)),
		uncounted(listing("list", perKey, &pb.RangeRequest{})),
		uncounted(writing("put", perCall, putKeys)),
		uncounted(writing("put to many watches", perEvent, func(s *session) int {
			from := s.revision() + 1 // etcd's proxy confirms a watcher before the member has it
			return s.fanOut(s.n/100+1, func(r *pb.WatchCreateRequest) *featureWatch {
				r.StartRevision = from
				return s.watchOne(r)
			})
		})),
	}}
}

// embedScenario lets testdata/embedded make the calls. The CPU time includes the client's.
func embedScenario() scenario {
	embedded := func(op string, callers, count int) func(*session) int {
		return func(s *session) (units int) {
			query := url.Values{"op": {op}, "callers": {fmt.Sprint(min(callers, s.callers))},
				"count": {fmt.Sprint(s.opts.scaled(count))}}
			reply := s.fetch(keptAlive, "http://"+s.cluster.addrs[0]+"/run?"+query.Encode())
			var bytesRead int64
			s.must(fmt.Sscan(string(reply), &units, &bytesRead))
			s.record(bytesRead)
			return units
		}
	}
	const many = 100 // callers; the shape has fewer
	return scenario{name: "embed", size: 8000, embedded: true, programs: []string{programEmbedded},
		steps: []step{
			writing("load by txns", perKey, embedded("load", 1, 0)),
			reading("get", perCall, embedded("get", many, 2000)),
			reading("get, 1 caller", perCall, embedded("get", 1, 1000)),
			reading("serializable get", perCall, embedded("serializable get", many, 2000)),
			reading("list", perKey, embedded("list", 1, 1)),
			writing("put", perCall, embedded("put", many, 3000)),
			writing("put, 1 caller", perCall, embedded("put", 1, 1000)),
			writing("put to 100 watchers", perEvent, embedded("watch", 1, 200)),
		}}
}

// startEmbedded hands the keys and values to programEmbedded, and waits until it listens.
func (s *session) startEmbedded() {
	var data struct{ Keys, Values []string }
	for i := range s.n {
		data.Keys = append(data.Keys, string(s.key(i)))
		data.Values = append(data.Values, string(s.value(i, 0)))
	}
	var encoded bytes.Buffer
	s.check(gob.NewEncoder(&encoded).Encode(data))
	s.check(os.WriteFile(filepath.Join(s.dir, "input"), encoded.Bytes(), 0o600))
	addr := s.freeAddr()
	log := filepath.Join(s.dir, "embedded.log")
	s.check(s.cluster.start(s.programs[programEmbedded], []string{s.dir, addr}, log, addr))
	for {
		conn, err := net.Dial("tcp", addr)
		if err == nil {
			conn.Close()
			return
		}
		select {
		case exit := <-s.cluster.exited[0]:
			s.check(fmt.Errorf("the program has exited: %v\n%s", exit, tail(log)))
		case <-time.After(20 * time.Millisecond):
			s.check(context.Cause(s.ctx))
		}
	}
}
