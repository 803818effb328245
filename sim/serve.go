package sim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/sim/live"
)

// ServeOptions configures Serve. "detcd-sim serve -h" explains the fields.
type ServeOptions struct {
	Seed    uint64
	Members int
	Hosts   []string
	// Port is the control port, which the hosts' ports follow. With 0, free ports are used.
	Port int
	// Faults are the kinds that the seed injects: names, "default" or "all". Empty means none.
	Faults []string
	// For limits the seeded faults to a duration. 0 means no limit.
	For time.Duration
	// Calls prints successful calls, too.
	Calls bool
	// HTTP1 serves a client that does not speak HTTP/2, given a gRPC connection to its member.
	HTTP1 func(client, member net.Conn)
}

// Serve runs a simulated cluster in real time on loopback ports, until ctx is done. It prints the
// ports, "ready", and then each event. The control port injects faults on request.
func Serve(ctx context.Context, o ServeOptions, out io.Writer) (err error) {
	faults, err := o.validate()
	if err != nil {
		return err
	}
	control, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", o.Port))
	if err != nil {
		return err
	}
	defer control.Close()
	// Scripts may stop reading after "ready". That must not block the cluster.
	events := make(chan live.Event, 1<<14)
	c, err := live.New(live.Config{Seed: o.Seed, Members: o.Members, HTTP1: o.HTTP1,
		Observe: func(e live.Event) {
			if (o.Calls || e.Kind != live.CallEvent) && len(events) < cap(events) {
				events <- e
			}
		}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	if err := o.listen(c, out); err != nil {
		return err
	}
	server := &http.Server{Handler: controlHandler(c), ReadHeaderTimeout: time.Minute}
	defer server.Close()
	go server.Serve(control)
	fmt.Fprintf(out, "control: http://%s\nready\n", control.Addr())
	if len(faults) > 0 {
		go injectFaults(ctx, c, o.For, faults)
	}
	go func() {
		for {
			select {
			case e := <-events:
				fmt.Fprintln(out, e)
			case <-c.Done():
				return
			}
		}
	}()
	select {
	case <-ctx.Done():
	case <-c.Done():
	}
	return nil
}

func (o *ServeOptions) validate() (faults []live.Fault, err error) {
	for i, name := range o.Hosts {
		if name == "" || slices.Contains(o.Hosts[:i], name) {
			return nil, fmt.Errorf("the hosts %q need distinct, non-empty names", o.Hosts)
		}
	}
	if last := o.Port + len(o.Hosts)*o.Members; o.Port < 0 || o.Port > 0 && last > math.MaxUint16 {
		return nil, fmt.Errorf("ports %d to %d do not all exist: choose another first one",
			o.Port, last)
	}
	if slices.Equal(o.Faults, []string{"all"}) {
		return live.Faults, nil
	}
	if slices.Equal(o.Faults, []string{"default"}) {
		return live.DefaultFaults, nil
	}
	for _, name := range o.Faults {
		faults = append(faults, live.Fault(name))
	}
	return faults, live.Validate(faults...)
}

func (o *ServeOptions) listen(c *live.Cluster, out io.Writer) error {
	for i, name := range o.Hosts {
		port := 0
		if o.Port != 0 {
			port = o.Port + 1 + i*o.Members
		}
		host := c.Host(name)
		if err := host.Listen(port); err != nil {
			return err
		}
		fmt.Fprintf(out, "host %s: %s\n", name, strings.Join(host.Endpoints(), ","))
	}
	return nil
}

func injectFaults(ctx context.Context, c *live.Cluster, d time.Duration, faults []live.Fault) {
	if d == 0 {
		d = math.MaxInt64
	}
	if err := c.InjectFaults(ctx, d, faults...); err == nil {
		c.Logf("the seeded faults are over")
	} else if ctx.Err() == nil {
		c.Logf("the seeded faults have stopped: %v", err)
	}
}

// controlHandler serves POST /FAULT, /FAULT/TARGET and /heal. It responds after the effect.
func controlHandler(c *live.Cluster) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost {
			w.Header().Set("Allow", http.MethodPost)
			http.Error(w, fmt.Sprintf("POST to /heal, /FAULT or /FAULT/TARGET. The faults are %v",
				live.Faults), http.StatusMethodNotAllowed)
			return
		}
		var err error
		if r.URL.Path == "/heal" {
			err = c.Heal(r.Context())
		} else {
			fault, target, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
			err = c.Inject(r.Context(), live.Fault(fault), target)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
		}
	})
}
