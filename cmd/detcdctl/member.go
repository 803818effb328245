package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/request"
	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/internal/shellword"
)

func (a *app) memberCommand() *cobra.Command {
	return parentCommand("member <subcommand>", "Manage cluster membership",
		a.memberAddCommand(), a.memberRemoveCommand(), a.memberUpdateCommand(), a.memberListCommand(), a.memberPromoteCommand())
}

func (a *app) memberListCommand() *cobra.Command {
	var f request.MemberList
	var notes string
	c := requestCommand(a, "list", "List the members", f.Request,
		func(ctx context.Context, c *clientv3.Client, r *pb.MemberListRequest) (show.Printable, error) {
			var options []clientv3.OpOption
			if !r.GetLinearizable() {
				options = append(options, clientv3.WithSerializable())
			}
			response, err := c.MemberList(ctx, options...)
			if err == nil {
				notes = pendingVoterNotes(a.notesActivity(ctx, c))
			}
			return show.MemberList((*pb.MemberListResponse)(response)), err
		})
	c.PostRun = func(*cobra.Command, []string) { fmt.Fprint(a.stderr, notes) }
	c.Long = "List the members. A line of the simple format holds: ID, status, name, peer URLs, client URLs, is learner."
	f.Register(c.Flags())
	return c
}

func (a *app) memberAddCommand() *cobra.Command {
	var f request.MemberAdd
	c := &cobra.Command{
		Use:   "add <memberName> [options]",
		Short: "Add a member",
		Long: "Add a member, and print the environment variables to start it with. --wait blocks " +
			"until it\nserves clients and has caught up, or until an explicit --command-timeout " +
			"expires.",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := f.Request(args)
			if err != nil {
				return err
			}
			return a.memberAdd(cmd, args[0], r, f.Wait || f.Promote, f.Promote)
		},
	}
	f.Register(c.Flags())
	return c
}

func (a *app) memberAdd(cmd *cobra.Command, name string, r *pb.MemberAddRequest, wait, promote bool) error {
	var response *clientv3.MemberAddResponse
	err := a.call(cmd, func(ctx context.Context, c *clientv3.Client) (answer show.Printable, err error) {
		add := c.MemberAdd
		if r.GetIsLearner() {
			add = c.MemberAddAsLearner
		}
		response, err = add(ctx, r.GetPeerURLs())
		return show.MemberAdd((*pb.MemberAddResponse)(response)), err
	})
	if err == nil && a.printer.Simple() {
		err = a.printMemberEnv(name, strings.Join(r.GetPeerURLs(), ","), response)
	}
	if err != nil || !wait {
		return err
	}
	ctx, cancel := context.Background(), context.CancelFunc(func() {})
	if a.isFlagSet(cmd, "command-timeout") {
		ctx, cancel = a.commandContext()
	}
	defer cancel()
	return a.memberWait(ctx, response.Member.ID, name, promote)
}

// printMemberEnv prints the environment variables for starting a new member.
func (a *app) printMemberEnv(name, peerURLs string, response *clientv3.MemberAddResponse) error {
	var cluster []string
	for _, m := range response.Members {
		memberName := m.Name
		if m.ID == response.Member.ID {
			memberName = name
		}
		for _, u := range m.PeerURLs {
			cluster = append(cluster, memberName+"="+u)
		}
	}
	return a.printer.Printf("\nETCD_NAME=%s\nETCD_INITIAL_CLUSTER=%s\nETCD_INITIAL_ADVERTISE_PEER_URLS=%s\nETCD_INITIAL_CLUSTER_STATE=\"existing\"\n",
		envValue(name), envValue(strings.Join(cluster, ",")), envValue(peerURLs))
}

// envValue quotes a variable's value for a shell. Scripts parse etcdctl's double quotes, so those
// stay wherever a shell takes their content literally.
func envValue(value string) string {
	if strings.ContainsAny(value, "$`!\\\"") || show.Plain(value) != value {
		return shellword.Quote(value)
	}
	return `"` + value + `"`
}

func (a *app) memberRemoveCommand() *cobra.Command {
	return requestCommand(a, "remove <memberID>", "Remove a member", request.MemberRemove,
		func(ctx context.Context, c *clientv3.Client, req *pb.MemberRemoveRequest) (show.Printable, error) {
			r, err := c.MemberRemove(ctx, req.GetID())
			return show.MemberRemove(req.GetID(), (*pb.MemberRemoveResponse)(r)), err
		})
}

func (a *app) memberPromoteCommand() *cobra.Command {
	return requestCommand(a, "promote <memberID>", "Promote a learner to a voting member", request.MemberPromote,
		func(ctx context.Context, c *clientv3.Client, req *pb.MemberPromoteRequest) (show.Printable, error) {
			r, err := c.MemberPromote(ctx, req.GetID())
			return show.MemberPromote(req.GetID(), (*pb.MemberPromoteResponse)(r)), err
		})
}

func (a *app) memberUpdateCommand() *cobra.Command {
	var f request.MemberUpdate
	c := requestCommand(a, "update <memberID> [options]", "Update a member's peer URLs", f.Request,
		func(ctx context.Context, c *clientv3.Client, req *pb.MemberUpdateRequest) (show.Printable, error) {
			r, err := c.MemberUpdate(ctx, req.GetID(), req.GetPeerURLs())
			return show.MemberUpdate(req.GetID(), (*pb.MemberUpdateResponse)(r)), err
		})
	f.Register(c.Flags())
	return c
}
