package console

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/detcd/detcd/cmd/detcd-playground/shell"
	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/node/backup/etcddb"
	"github.com/detcd/detcd/node/offline"
)

// The simulated hosts exist from the start. So the flags of detcd and detcdutl only select a host,
// and give it aliases.

// machineFlags holds those flags.
type machineFlags struct{ name, cluster, dir, urls string }

func (m *machineFlags) register(flags *pflag.FlagSet) {
	flags.StringVar(&m.name, "name", "", "")
	flags.StringVar(&m.cluster, "initial-cluster", "", "")
	flags.StringVar(&m.dir, "data-dir", "", "")
	flags.StringVar(&m.urls, "advertise-client-urls", "", "")
	for _, ignored := range []string{"listen-client-urls", "listen-peer-urls", "initial-advertise-peer-urls",
		"initial-cluster-token", "initial-cluster-state"} {
		flags.String(ignored, "", "")
	}
}

// resolveMachine returns the member with that name, or at the name's position in --initial-cluster.
// It registers the aliases.
func (c *console) resolveMachine(m *machineFlags) (string, error) {
	members := c.session.Members()
	i := slices.Index(members, m.name)
	if listed := strings.Split(m.cluster, ","); i < 0 && len(listed) == len(members) {
		i = slices.IndexFunc(listed, func(entry string) bool { return strings.HasPrefix(entry, m.name+"=") })
	}
	if i < 0 {
		return "", fmt.Errorf("--name must be one of %v, or of an --initial-cluster with %d members", members, len(members))
	}
	for _, alias := range append(strings.Split(m.urls, ","), m.dir) {
		c.aliases[strings.TrimPrefix(alias, "http://")] = members[i]
	}
	return members[i], nil
}

// resolveMember returns the member of an endpoint or directory: m1, http://m1.2:2379, m1.etcd, or
// an alias.
func (c *console) resolveMember(name string) string {
	name = strings.TrimPrefix(name, "http://")
	if member, known := c.aliases[name]; known {
		return member
	}
	if end := strings.IndexAny(name, ".:"); end > 0 && name[0] == 'm' {
		return name[:end]
	}
	return name
}

// detcd represents a member's process. It starts the member or adopts a running one, and kills it
// on a signal.
func (c *console) detcd(p *shell.Process, args []string) error {
	var m machineFlags
	flags := shell.NewFlags("detcd")
	m.register(flags)
	if err := flags.Parse(args); err != nil {
		return fmt.Errorf("%w: the playground supports only name, directory and URL flags", err)
	}
	member, err := c.resolveMachine(&m)
	if err == nil {
		err = c.session.Start(member)
	}
	if err != nil {
		return err
	}
	defer func() { _ = c.session.Inject("kill", member) }() // it fails if the member is already down
	p.Wait(func(func()) {})
	return nil
}

// remove implements rm. It deletes files, and wipes a member whose data directory is named.
func (c *console) remove(p *shell.Process, names []string) (err error) {
	for _, name := range names {
		_, readErr := p.ReadFile(name)
		switch member := c.resolveMember(name); {
		case strings.HasPrefix(name, "-"):
		case readErr == nil:
			delete(p.Files, name)
		case member != name:
			err = errors.Join(err, c.session.Inject("wipe", member))
		default:
			err = errors.Join(err, readErr)
		}
	}
	return err
}

// restoreDuration is long enough for the old cluster's messages to drain.
const restoreDuration = 300 * time.Millisecond

func (c *console) detcdutl(p *shell.Process, args []string) error {
	var m machineFlags
	flags := shell.NewFlags("detcdutl")
	m.register(flags)
	format := flags.StringP("write-out", "w", "simple", "")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() != 3 || flags.Arg(0) != "snapshot" || flags.Arg(1) != "status" && flags.Arg(1) != "restore" {
		return errors.New("usage: detcdutl snapshot status FILE, or snapshot restore FILE --name MEMBER")
	}
	file, err := p.ReadFile(flags.Arg(2))
	if err != nil {
		return err
	}
	if flags.Arg(1) == "restore" {
		member, err := c.resolveMachine(&m)
		if err != nil {
			return err
		}
		p.Sleep(restoreDuration)
		return c.session.Restore(member, file)
	}
	backupFile := offline.Backup{In: bytes.NewReader(file), Size: int64(len(file)), Path: flags.Arg(2)}
	return backupFile.Read(func(f *etcddb.File) error {
		status, err := f.Status()
		if err != nil {
			return err
		}
		return printAs(p, show.Options{Format: *format}, show.BackupStatus(show.Backup(status)))
	})
}
