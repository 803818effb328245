package server

import (
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/sim/client/rpcclient"
	"github.com/detcd/detcd/sim/world/prng"
)

// framingClient sends calls in every legal form, and splits its writes anywhere.
type framingClient struct {
	*rpcclient.Client
	socket net.Conn
	rng    *prng.Source
	header []hpack.HeaderField
}

// invoke makes a call, which must end with the given code.
func (c *framingClient) invoke(path string, request, response proto.Message, want codes.Code) error {
	message, err := proto.Marshal(request)
	c.Call(path, c.header, message)
	var answers []rpcclient.Response
	for err == nil && len(answers) == 0 {
		answers, err = c.exchange()
	}
	if err != nil {
		return err
	}
	if a := answers[0]; codes.Code(a.Code) != want || a.Refused || a.Reset {
		return fmt.Errorf("%s: %+v, want %v", path, a, want)
	}
	return proto.Unmarshal(answers[0].Message, response)
}

func (c *framingClient) exchange() ([]rpcclient.Response, error) {
	for out := c.Output(); len(out) > 0; {
		n, err := c.socket.Write(out[:min(len(out), 1+c.rng.Intn(2*len(out)))])
		if err != nil {
			return nil, err
		}
		out = out[n:]
	}
	in := make([]byte, 16<<10)
	n, err := c.socket.Read(in)
	if err != nil {
		return nil, err
	}
	return c.Receive(in[:n])
}

// putAndGet checks that a put is applied once, and that a get returns its own key.
func (c *framingClient) putAndGet(key string) error {
	value := strings.Repeat(key, c.rng.Intn(1<<c.rng.Intn(15)))
	put := &pb.PutRequest{Key: []byte(key), Value: []byte(value)}
	if err := c.invoke(pb.KV_Put_FullMethodName, put, new(pb.PutResponse), codes.OK); err != nil {
		return err
	}
	got := new(pb.RangeResponse)
	err := c.invoke(pb.KV_Range_FullMethodName, &pb.RangeRequest{Key: put.Key}, got, codes.OK)
	if err != nil || len(got.Kvs) != 1 || string(got.Kvs[0].Key) != key ||
		string(got.Kvs[0].Value) != value || got.Kvs[0].Version != 1 {
		return fmt.Errorf("get %s: %.200v, error %v", key, got, err)
	}
	return nil
}

// login checks that only root gets root's token.
func (c *framingClient) login(user string) error {
	request, got := &pb.AuthenticateRequest{Name: user, Password: user}, new(pb.AuthenticateResponse)
	if err := c.invoke(pb.Auth_Authenticate_FullMethodName, request, got, codes.OK); err != nil {
		return err
	}
	c.header = []hpack.HeaderField{{Name: "token", Value: got.Token}}
	want := codes.PermissionDenied
	if user == "root" {
		want = codes.OK
	}
	return c.invoke(pb.Auth_UserList_FullMethodName,
		new(pb.AuthUserListRequest), new(pb.AuthUserListResponse), want)
}

func TestFraming_EachClientGetsItsOwnResponse(t *testing.T) {
	suite.Long(t, suite.RealTime)
	config := loopback(t)
	config.BcryptCost = 4
	s := start(t, config)
	onEightConnections := func(rounds int, round func(c *framingClient, client, n int) error) {
		var clients sync.WaitGroup
		defer clients.Wait()
		for i := range 8 {
			socket, err := net.Dial("tcp", s.ClientAddr().String())
			if err != nil {
				t.Fatal(err)
			}
			seed := uint64(1 + i)
			c := &framingClient{Client: rpcclient.New(rpcclient.Config{Forms: seed}),
				socket: socket, rng: prng.New(seed, "writes")}
			clients.Go(func() {
				defer socket.Close()
				for n := range rounds {
					deadline, _ := bounded(t).Deadline()
					_ = socket.SetDeadline(deadline)
					if err := round(c, i, n); err != nil {
						t.Errorf("client %d, round %d: %v", i, n, err)
						return
					}
				}
			})
		}
	}
	onEightConnections(100, func(c *framingClient, client, n int) error {
		return c.putAndGet(fmt.Sprintf("c%d/%06d", client, n))
	})

	admin, users := dial(t, s), []string{"root", "user"}
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, user := range users {
		must(admin.UserAdd(bounded(t), user, user))
	}
	must(admin.UserGrantRole(bounded(t), "root", "root"))
	must(admin.AuthEnable(bounded(t)))
	onEightConnections(30, func(c *framingClient, client, _ int) error {
		return c.login(users[client%2])
	})
}
