package console

import (
	"bufio"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/cmd/detcdctl/request"
	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/sim/stage"
)

func watch(c *client) func([]string) error {
	var r request.Watch
	r.Flags.Register(c.flags)
	interactive := c.flags.BoolP("interactive", "i", false, "read watch requests from standard input")
	return func(args []string) error {
		keys := request.WatchKeys{Key: c.Variable("ETCDCTL_WATCH_KEY"), End: c.Variable("ETCDCTL_WATCH_RANGE_END")}
		if *interactive {
			return c.watchLines(keys)
		}
		if err := r.Arguments(args, c.flags.ArgsLenAtDash(), keys); err != nil {
			return err
		}
		return (&watching{asked: &r}).follow(c)
	}
}

// watchLines begins a watch for each line of the standard input.
func (c *client) watchLines(keys request.WatchKeys) error {
	var all []*watching
	lines := bufio.NewScanner(c)
	for lines.Scan() {
		switch words, err := request.Words(lines.Text()); {
		case err != nil:
			return err
		case len(words) == 1 && words[0] == "progress":
			for _, w := range all {
				if w.stream != nil {
					w.stream.Progress()
				}
			}
		case len(words) > 0 && words[0] == "watch":
			r, err := request.ParseWatch(words[1:], keys)
			if err != nil {
				return err
			}
			w := &watching{asked: r}
			all = append(all, w)
			defer c.beside(func(c *client) { fmt.Fprintln(c.Stderr, "Error:", w.follow(c)) })()
			c.Sleep(0) // it begins before the next line is read
		default:
			fmt.Fprintf(c.Stderr, "Invalid command: %s (watch and progress supported)\n", lines.Text())
		}
	}
	return lines.Err()
}

// watching is a watch that goes on at another member when its own is gone.
type watching struct {
	asked *request.Watch
	// rest is the request for what was not told yet.
	rest   *pb.WatchCreateRequest
	stream *stage.Watch
}

// follow shows what comes. It returns why it could not go on.
func (w *watching) follow(c *client) (err error) {
	for w.rest, err = w.asked.Request(); err == nil; {
		err = w.followOne(c)
	}
	return err
}

// followOne shows what one member tells. It returns nil when that one is gone.
func (w *watching) followOne(c *client) error {
	var heard []*pb.WatchResponse
	wake := func() {}
	err := c.patient().dial(func(member string, _ time.Duration) (err error) {
		w.stream, err = c.stage.Watch(c.name(), member, proto.CloneOf(w.rest), func(r *pb.WatchResponse) {
			heard = append(heard, r)
			wake()
		})
		return err
	})
	if err != nil {
		return err
	}
	defer w.stream.Close()
	for ; err == nil; heard = heard[1:] {
		if len(heard) == 0 {
			c.Wait(func(done func()) { wake = done })
		}
		if heard[0] == nil {
			break
		}
		err = w.show(c, heard[0])
	}
	return err
}

func (w *watching) show(c *client, r *pb.WatchResponse) error {
	revision := r.GetHeader().GetRevision()
	switch {
	case r.GetCanceled():
		why := r.GetCancelReason()
		if r.GetCompactRevision() > 0 {
			why = rpctypes.ErrCompacted.Error()
		}
		fmt.Fprintf(c.Stderr, "watch was canceled (%s)\n", why)
		return errors.New("watch is canceled by the server")
	case r.GetCreated():
		if w.rest.GetStartRevision() == 0 {
			w.rest.StartRevision = revision + 1
		}
		return nil
	case len(r.GetEvents()) == 0:
		return c.printf("progress notify: %d\n", revision)
	}
	err := c.print(show.Watch(r))
	for _, e := range r.GetEvents() {
		w.rest.StartRevision = e.GetKv().GetModRevision() + 1
		if err == nil && len(w.asked.Command) > 0 {
			err = c.With("ETCD_WATCH_REVISION", fmt.Sprint(revision)).
				With("ETCD_WATCH_EVENT_TYPE", fmt.Sprintf("%q", e.GetType())).
				With("ETCD_WATCH_KEY", fmt.Sprintf("%q", e.GetKv().GetKey())).
				With("ETCD_WATCH_VALUE", fmt.Sprintf("%q", e.GetKv().GetValue())).
				Run(w.asked.Command...)
		}
	}
	return err
}
