package main

import (
	"context"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/request"
	"github.com/detcd/detcd/cmd/detcdctl/show"
)

func (a *app) txnCommand() *cobra.Command {
	var interactive bool
	c := &cobra.Command{
		Use:   "txn [options]",
		Short: "Run an atomic transaction",
		Long: `Read a transaction from stdin. It has three sections, each ending with an empty line:
comparisons, success requests and failure requests. For example:

  mod("key1") > "0"

  put key1 "updated"

  put key1 "created"
  get --prefix key

Compare value, version (ver), create (c), mod (m) or lease with =, !=, < or >.
Requests are put, get and del, with their options. Quote a value that contains spaces.
Only empty lines may follow the last section.
` + stdinLimitHelp,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 0 {
				return badArgs("txn command does not accept argument")
			}
			return a.txn(cmd, interactive)
		},
	}
	c.Flags().BoolVarP(&interactive, "interactive", "i", false, "prompt for each section")
	return c
}

func (a *app) txn(cmd *cobra.Command, interactive bool) error {
	if err := a.setup(cmd, false); err != nil {
		return err
	}
	typed := interactive || a.stdinTerminal() != nil
	r, err := request.ReadTxn(a.requestInput(), typed, func(section string) {
		if interactive {
			_ = a.printer.Printf("%s:\n", section)
		}
	})
	if err != nil {
		return err
	}
	var compares []clientv3.Cmp
	for _, c := range r.GetCompare() {
		compares = append(compares, clientv3.FromCompare(c))
	}
	return a.callAfterSetup(func(ctx context.Context, c *clientv3.Client) (show.Printable, error) {
		response, err := c.Txn(ctx).If(compares...).Then(toOps(r.GetSuccess())...).Else(toOps(r.GetFailure())...).Commit()
		return show.Txn((*pb.TxnResponse)(response)), err
	})
}

func toOps(requests []*pb.RequestOp) (ops []clientv3.Op) {
	for _, r := range requests {
		ops = append(ops, toOp(r))
	}
	return ops
}
