package main

import (
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/proto"
)

func TestConnect_NeverDropsTLS(t *testing.T) {
	plain := answering(t, map[string][]proto.Message{
		pb.KV_Put_FullMethodName:             {&pb.PutResponse{}},
		pb.Maintenance_Status_FullMethodName: {&pb.StatusResponse{}},
	})
	for line, want := range map[string]int{
		"--endpoints=http://EP --insecure-transport=false put k v":             exitBadArgs,
		"--endpoints=EP make-mirror http://EP --dest-insecure-transport=false": exitBadArgs,
		"--endpoints=http://EP,https://EP put k v":                             exitBadArgs,
		"--endpoints=EP,https://EP put k v":                                    exitBadArgs,
		// TLS settings are often left in the environment for a member's plain loopback URL.
		"--endpoints=http://EP --insecure-skip-tls-verify put k v": exitSuccess,
	} {
		a, _, stderr := inProcess("detcdctl")
		code := a.run(strings.Fields(strings.ReplaceAll(line, "EP", plain)))
		if code != want || code != exitSuccess && !strings.Contains(stderr.String(), "TLS") {
			t.Errorf("%s: exit %d, %q", line, code, stderr)
		}
	}
	// As with --cluster, the plain endpoint is found later.
	secure := []string{"https://" + plain}
	for _, flags := range []globalFlags{
		{endpoints: secure},
		{endpoints: secure, insecureTransport: true, token: "t"},
	} {
		a, _, _ := inProcess("detcdctl")
		a.global = flags
		config, err := a.config()
		if err != nil {
			t.Fatal(err)
		}
		config.Endpoints = []string{"http://" + plain}
		c, err := clientv3.New(*config)
		if err == nil {
			c.Close()
		}
		if err == nil || !strings.Contains(err.Error(), "transport level security") {
			t.Errorf("%+v connects without TLS: %v", flags, err)
		}
	}
}
