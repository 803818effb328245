package console

import (
	"errors"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/cmd/detcdctl/request"
	"github.com/detcd/detcd/cmd/detcdctl/show"
)

func memberList(c *client) func([]string) error {
	return printingCommand(c, registerFlags[request.MemberList](c).Request, show.MemberList)
}

// maxMembers is the number of members that the page can draw.
const maxMembers = 8

func memberAdd(c *client) func([]string) error {
	f := registerFlags[request.MemberAdd](c)
	return unaryCommand(c, func(args []string) (*pb.MemberAddRequest, error) {
		if f.Wait || f.Promote {
			return nil, errors.New("the playground does not support --wait or --promote: use boot and member promote")
		}
		if len(c.session.Members()) >= maxMembers {
			return nil, fmt.Errorf("the playground supports at most %d members: remove one first", maxMembers)
		}
		return f.Request(args)
	}, func(_ *pb.MemberAddRequest, r *pb.MemberAddResponse) error {
		if err := c.print(show.MemberAdd(r)); err != nil || c.outputOptions.Format != "simple" {
			return err
		}
		members := c.session.Members()
		return c.printf("Start it with: boot %s\n", members[len(members)-1])
	})
}

func moveLeader(c *client) func([]string) error {
	return func(args []string) error {
		r, err := request.MoveLeader(args)
		if err != nil {
			return err
		}
		for _, endpoint := range c.endpointList() {
			status, err := invoke[*pb.StatusResponse](c.withEndpoint(endpoint), &pb.StatusRequest{})
			if err != nil || status.GetLeader() != status.GetHeader().GetMemberId() {
				continue
			}
			moved, err := invoke[*pb.MoveLeaderResponse](c.withEndpoint(endpoint), r)
			if err != nil {
				return err
			}
			return c.print(show.MoveLeader(status.GetLeader(), r.GetTargetID(), moved))
		}
		return fmt.Errorf("no leader endpoint given at %v", c.endpointList())
	}
}

// perEndpoint returns the body of a command that calls each endpoint, and prints the successful
// results.
func perEndpoint[Row any](c *client, row func(endpointClient *client) (Row, error), format func([]Row) show.Printable) func([]string) error {
	cluster := c.flags.Bool("cluster", false, "use all members instead of --endpoints")
	return func([]string) (errs error) {
		if *cluster {
			c.endpoints = ""
		}
		var rows []Row
		for _, endpoint := range c.endpointList() {
			if r, err := row(c.withEndpoint(endpoint)); err != nil {
				errs = errors.Join(errs, fmt.Errorf("%s is unhealthy: %w", endpoint, err))
			} else {
				rows = append(rows, r)
			}
		}
		return errors.Join(c.print(format(rows)), errs)
	}
}

func endpointHealth(c *client) func([]string) error {
	return perEndpoint(c, func(ec *client) (show.Health, error) {
		start := c.session.Now()
		_, err := invoke[*pb.RangeResponse](ec, &pb.RangeRequest{Key: []byte("health")})
		return show.Health{Endpoint: ec.endpoints, Healthy: true, Took: (c.session.Now() - start).String()}, err
	}, show.EndpointHealth)
}

func endpointStatus(c *client) func([]string) error {
	return perEndpoint(c, func(ec *client) (show.Status, error) {
		r, err := invoke[*pb.StatusResponse](ec, &pb.StatusRequest{})
		return show.Status{Endpoint: ec.endpoints, Status: r}, err
	}, show.EndpointStatus)
}

func endpointHashKV(c *client) func([]string) error {
	revision := c.flags.Int64("rev", 0, "maximum revision to hash (default: latest)")
	return perEndpoint(c, func(ec *client) (show.HashKV, error) {
		r, err := invoke[*pb.HashKVResponse](ec, &pb.HashKVRequest{Revision: *revision})
		return show.HashKV{Endpoint: ec.endpoints, HashKV: r}, err
	}, show.EndpointHashKV)
}

func snapshotSave(c *client) func([]string) error {
	return func(args []string) error {
		if len(args) != 1 {
			return errors.New("snapshot save expects one argument <filename>")
		}
		r, err := invoke[*pb.SnapshotResponse](c, &pb.SnapshotRequest{})
		if err != nil {
			return err
		}
		c.Files[args[0]] = r.GetBlob()
		return c.printf("Snapshot saved at %s\nServer version %s\n", args[0], r.GetVersion())
	}
}
