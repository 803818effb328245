package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// This file has the parts of a session that start and stop processes.

// tool runs a program to its end, and returns its output.
func (s *session) tool(program string, args ...string) []byte {
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(s.ctx, s.programs[program], args...)
	cmd.Dir = s.dir
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	s.check(cmd.Start())
	exited := make(chan error)
	go func() { exited <- cmd.Wait() }()
	for {
		select {
		case <-time.After(peakInterval): // the peak that wait(2) reports includes this process's
			peak, _ := peakMemory(cmd.Process.Pid) // it may have exited
			s.toolRSS = max(s.toolRSS, peak)
		case err := <-exited:
			if err != nil {
				s.check(fmt.Errorf("%v: %w\n%s", cmd, err, &stderr))
			}
			s.toolCPU += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
			return stdout.Bytes()
		}
	}
}

func (s *session) freeAddr() string { return conditions{}.address(0, s.must(freePorts(1))[0]) }

// startHelper starts a process that serves at addr, if at all.
func (s *session) startHelper(addr, binary string, args ...string) {
	s.check(s.helpers.start(binary, args, filepath.Join(s.dir, "helper.log"), addr))
}

func (s *session) stopHelpers() {
	s.exitedCPU += s.must(s.helpers.exactCPU())
	s.helpers.stop()
	s.helpers = cluster{name: s.name}
}

// newMemberDir is the data directory for startMember.
func (s *session) newMemberDir() string { return filepath.Join(s.dir, "new") }

// startMember starts another server, and waits until it has all of the cluster's keys.
func (s *session) startMember(peerURL string, flags ...string) {
	addr := s.freeAddr()
	s.startHelper(addr, s.binary, append(flags, "--name=new", "--data-dir="+s.newMemberDir(),
		"--listen-peer-urls="+peerURL, "--initial-advertise-peer-urls="+peerURL, "--log-level=warn",
		"--listen-client-urls=http://"+addr, "--advertise-client-urls=http://"+addr)...)
	request := &pb.RangeRequest{Key: s.key(0), Serializable: true}
	s.check(s.helpers.awaitRevision(s.ctx, request, s.revision()))
}

// addMember adds a learner. It keeps running, so that its deferred work counts.
func addMember(s *session) int {
	peerURL := "http://" + s.freeAddr()
	request := &pb.MemberAddRequest{PeerURLs: []string{peerURL}, IsLearner: true}
	added := s.must(pb.NewClusterClient(s.conn).MemberAdd(s.ctx, request))
	members := "new=" + peerURL
	for _, m := range added.Members {
		if m.ID != added.Member.ID {
			members += "," + m.Name + "=" + m.PeerURLs[0]
		}
	}
	s.startMember(peerURL, "--initial-cluster="+members, "--initial-cluster-state=existing")
	return s.n
}

// restartMember kills the only member, and starts it again.
func restartMember(s *session) int {
	s.exitedCPU += s.must(s.cluster.exactCPU())
	s.must(s.cluster.timeRestart(s.ctx))
	s.connect(s.cluster.addrs...)
	s.get(&pb.RangeRequest{Key: s.key(0)})
	return s.n
}

// restoreSnapshot restores snapshotFile into newMemberDir, and returns the member's peer URL.
func (s *session) restoreSnapshot() (peerURL string) {
	peerURL = "http://" + s.freeAddr()
	s.check(os.RemoveAll(s.newMemberDir()))
	s.tool(programUtl, "snapshot", "restore", snapshotFile, "--data-dir="+s.newMemberDir(),
		"--name=new", "--initial-cluster=new="+peerURL, "--initial-advertise-peer-urls="+peerURL)
	return peerURL
}
