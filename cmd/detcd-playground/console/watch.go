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
	"github.com/detcd/detcd/sim/playground"
)

func watch(c *client) func([]string) error {
	var r request.Watch
	r.Flags.Register(c.flags)
	interactive := c.flags.BoolP("interactive", "i", false, "read watch requests from standard input")
	return func(args []string) error {
		keys := request.WatchKeys{Key: c.Variable("ETCDCTL_WATCH_KEY"), End: c.Variable("ETCDCTL_WATCH_RANGE_END")}
		if *interactive {
			if err := r.CheckInteractive(args); err != nil {
				return err
			}
			return c.watchInteractive(keys)
		}
		if err := r.Arguments(args, c.flags.ArgsLenAtDash(), keys); err != nil {
			return err
		}
		return (&resumableWatch{options: &r}).run(c)
	}
}

// watchInteractive starts a watch for each line of standard input.
func (c *client) watchInteractive(keys request.WatchKeys) error {
	var all []*resumableWatch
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
			w := &resumableWatch{options: r}
			all = append(all, w)
			defer c.goBackground(func(c *client) { fmt.Fprintln(c.Stderr, "Error:", w.run(c)) })()
			c.Sleep(0) // let it start before the next line is read
		default:
			fmt.Fprintf(c.Stderr, "Invalid command: %s (watch and progress supported)\n", lines.Text())
		}
	}
	return lines.Err()
}

// resumableWatch is a watch that resumes on another member when its member exits.
type resumableWatch struct {
	options *request.Watch
	// resumeRequest requests the events that were not yet delivered.
	resumeRequest *pb.WatchCreateRequest
	stream        *playground.Watch
}

// run prints events until the watch fails.
func (w *resumableWatch) run(c *client) (err error) {
	w.resumeRequest, err = w.options.Request()
	for err == nil {
		err = w.runStream(c)
	}
	return err
}

// runStream prints the events from one member. It returns nil if that member exits.
func (w *resumableWatch) runStream(c *client) error {
	var responses []*pb.WatchResponse
	wake := func() {}
	err := c.withoutTimeout().dial(func(member string, _ time.Duration) (err error) {
		w.stream, err = c.session.Watch(c.name(), member, proto.CloneOf(w.resumeRequest), func(r *pb.WatchResponse) {
			responses = append(responses, r)
			wake()
		})
		return err
	})
	if err != nil {
		return err
	}
	defer w.stream.Close()
	for ; err == nil; responses = responses[1:] {
		if len(responses) == 0 {
			c.Wait(func(done func()) { wake = done })
		}
		if responses[0] == nil {
			break
		}
		err = w.handleResponse(c, responses[0])
	}
	return err
}

func (w *resumableWatch) handleResponse(c *client, r *pb.WatchResponse) error {
	revision := r.GetHeader().GetRevision()
	switch {
	case r.GetCanceled():
		reason := r.GetCancelReason()
		if r.GetCompactRevision() > 0 {
			reason = rpctypes.ErrCompacted.Error()
		}
		fmt.Fprintf(c.Stderr, "watch was canceled (%s)\n", reason)
		return errors.New("watch is canceled by the server")
	case r.GetCreated():
		if w.resumeRequest.GetStartRevision() == 0 {
			w.resumeRequest.StartRevision = revision + 1
		}
		return nil
	case len(r.GetEvents()) == 0:
		return c.printf("progress notify: %d\n", revision)
	}
	err := c.print(show.Watch(r))
	for _, e := range r.GetEvents() {
		w.resumeRequest.StartRevision = e.GetKv().GetModRevision() + 1
		if err == nil && len(w.options.Command) > 0 {
			err = c.With("ETCD_WATCH_REVISION", fmt.Sprint(e.GetKv().GetModRevision())).
				With("ETCD_WATCH_EVENT_TYPE", fmt.Sprintf("%q", e.GetType())).
				With("ETCD_WATCH_KEY", fmt.Sprintf("%q", e.GetKv().GetKey())).
				With("ETCD_WATCH_VALUE", fmt.Sprintf("%q", e.GetKv().GetValue())).
				Run(w.options.Command...)
		}
	}
	return err
}
