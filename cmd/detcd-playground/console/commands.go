package console

import (
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/version"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/cmd/detcdctl/request"
	"github.com/detcd/detcd/cmd/detcdctl/show"
)

// commands are the detcdctl commands that the playground supports.
var commands = map[string]command{
	"put": put, "get": get, "del": del, "txn": txn, "compaction": compaction, "watch": watch,
	"lock": lock, "elect": elect,

	"lease grant":      simpleCommand(request.LeaseGrant, show.LeaseGrant),
	"lease revoke":     commandWithID(request.LeaseRevoke, show.LeaseRevoke),
	"lease list":       simpleCommand(leaseListRequest, show.Leases),
	"lease timetolive": timeToLive,
	"lease keep-alive": keepAlive,

	"member list":    memberList,
	"member add":     memberAdd,
	"member promote": commandWithID(request.MemberPromote, show.MemberPromote),
	"member remove":  commandWithID(request.MemberRemove, show.MemberRemove),
	"move-leader":    moveLeader,

	"endpoint health": endpointHealth,
	"endpoint status": endpointStatus,
	"endpoint hashkv": endpointHashKV,
	"alarm list":      simpleCommand(request.AlarmList, show.Alarm),
	"snapshot save":   snapshotSave,
	"version":         showVersion,
}

// simpleCommand returns a command without flags.
func simpleCommand[Req, Resp proto.Message](parse func([]string) (Req, error), format func(Resp) show.Printable) command {
	return func(c *client) func([]string) error { return printingCommand(c, parse, format) }
}

// commandWithID is a simpleCommand whose output includes the request's id.
func commandWithID[ID any, Req interface {
	proto.Message
	GetID() ID
}, Resp proto.Message](parse func([]string) (Req, error), format func(ID, Resp) show.Printable) command {
	return func(c *client) func([]string) error {
		return unaryCommand(c, parse, func(req Req, r Resp) error { return c.print(format(req.GetID(), r)) })
	}
}

func put(c *client) func([]string) error {
	f := registerFlags[request.Put](c)
	return printingCommand(c, func(args []string) (*pb.PutRequest, error) { return f.Request(args, c) }, show.Put)
}

func get(c *client) func([]string) error {
	f := registerFlags[request.Get](c)
	return unaryCommand(c, f.Request, func(_ *pb.RangeRequest, r *pb.RangeResponse) error {
		if err := f.ShownAs(c.outputOptions.Format); err != nil {
			return err
		}
		c.outputOptions.ValueOnly = f.ValueOnly
		return c.print(show.Get(r))
	})
}

func del(c *client) func([]string) error {
	return printingCommand(c, registerFlags[request.Del](c).Request, show.Delete)
}

func txn(c *client) func([]string) error {
	interactive := c.flags.BoolP("interactive", "i", false, "prompt for each part of the transaction")
	return printingCommand(c, func(args []string) (*pb.TxnRequest, error) {
		if len(args) > 0 {
			return nil, errors.New("txn command does not accept argument")
		}
		return request.ReadTxn(c, true, func(prompt string) {
			if *interactive {
				_ = c.printf("%s:\n", prompt)
			}
		})
	}, show.Txn)
}

func compaction(c *client) func([]string) error {
	return unaryCommand(c, registerFlags[request.Compaction](c).Request, func(req *pb.CompactionRequest, _ *pb.CompactionResponse) error {
		return c.printf("compacted revision %d\n", req.GetRevision())
	})
}

func showVersion(c *client) func([]string) error {
	return func([]string) error {
		return c.printf("etcdctl version: %s\nAPI version: %s\n", version.Version, version.APIVersion)
	}
}
