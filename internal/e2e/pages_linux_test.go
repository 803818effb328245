package e2e

import (
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/discovery/dnstest"
)

// story is how the commands of a page are run: those in lines of their own (commandsOf). One with an exclamation mark before it must fail.
type story struct {
	page string // its path
	// from and until, unless empty, are the headings between which the commands are taken.
	from, until string
	ctl         string // the binary that the page calls detcdctl; try fills it in
	// spoken says that those in the text are run, too, if they call one of detcd's programs.
	spoken bool
	// before makes what the page takes for granted.
	before string
	// fill has pairs: what the page leaves to its reader, and what the test puts there.
	fill []string
	// around says, for the next command with the first text in it, what to run instead; COMMAND is the command. It does what the page says in words.
	around [][2]string
	// outlived says that a process of the page may go on after the test.
	outlived bool
	// names are DNS records beside those that the page shows. With any, the page's commands ask a server that has them all.
	names []string
}

// runPage runs a page that leaves nothing to its reader.
func runPage(t *testing.T, path, ctl string) {
	t.Helper()
	story{page: path, ctl: ctl}.run(t)
}

// try is a whole test: it runs the page with detcd's own tools. It needs bash, and these others.
func (s story) try(t *testing.T, tools ...string) {
	t.Helper()
	ownFiles(t)
	t.Parallel()
	needsNetworkOfItsOwn(t, append(tools, "bash")...)
	s.ctl = ourEtcdctl(t)
	s.run(t)
}

func (s story) run(t *testing.T) {
	t.Helper()
	page, err := os.ReadFile(s.page)
	if err != nil {
		t.Fatal(err)
	}
	script := "set -e\ncd \"$DIR\"\ntrap '[ -z \"$(jobs -p)\" ] || kill $(jobs -p); wait' EXIT\n"
	script += s.before + "\n"
	lines := 0
	for _, command := range s.commands(string(page)) {
		lines++
		if record := strings.TrimSpace(command); strings.Contains(record, " IN SRV ") {
			s.names = append(s.names, record)
			continue
		}
		if len(s.around) > 0 && strings.Contains(command, s.around[0][0]) {
			command = strings.ReplaceAll(s.around[0][1], "COMMAND", strings.TrimSpace(command)) + "\n"
			s.around = s.around[1:]
		}
		script += strings.NewReplacer(s.fill...).Replace(command)
	}
	if lines < 4 {
		t.Fatalf("only %d lines of commands were found", lines)
	}
	if len(s.around) > 0 {
		t.Errorf("the page has no commands, in this order, with these in them: %v", s.around)
	}
	file := filepath.Join(t.TempDir(), "commands.sh")
	if err := os.WriteFile(file, []byte(script), 0o600); err != nil {
		t.Fatal(err)
	}
	tools := []string{filepath.Dir(etcdctlBinary), filepath.Dir(serverBinary), filepath.Dir(s.ctl),
		filepath.Dir(ownUtl(t)), "/usr/local/bin", "/usr/bin", "/bin"}
	further := uintptr(syscall.CLONE_NEWPID)
	if s.outlived {
		further = 0
	}
	// A machine may be slow, or stop for seconds: no command gives up before the test does.
	runInNetworkWith(t, file, []string{"PATH=" + strings.Join(tools, ":"), "ETCDCTL_COMMAND_TIMEOUT=60s", "ETCDCTL_DIAL_TIMEOUT=60s"}, further, func() error {
		if len(s.names) == 0 {
			return nil
		}
		socket, err := net.ListenPacket("udp", "127.0.0.1:53")
		if err == nil {
			dnstest.At(t, socket, s.names...)
		}
		return err
	})
}

var (
	ownProgram = regexp.MustCompile(`^(detcd|detcdctl|detcdutl) `)
	// ownProxy is named in the text only, and would run for ever. TestProxy tries it.
	ownProxy = regexp.MustCompile(`^detcd (grpc-proxy|gateway)\b`)
)

// commands are those of the page that are run, in order.
func (s story) commands(page string) (lines []string) {
	if s.from != "" {
		_, page, _ = strings.Cut(page, "\n## "+s.from+"\n")
	}
	if s.until != "" {
		page, _, _ = strings.Cut(page, "\n## "+s.until+"\n")
	}
	for _, c := range commandsOf(page) {
		if c.spoken && (!s.spoken || !ownProgram.MatchString(c.text) || ownProxy.MatchString(c.text)) {
			continue
		}
		if refused, ok := strings.CutPrefix(c.text, "! "); ok {
			c.text = "if " + refused + "\nthen echo 'this was not refused'; exit 1; fi"
		}
		lines = append(lines, c.text+"\n")
	}
	return lines
}

// serving starts a member that is its whole cluster, in a shell, and waits until it serves.
const serving = `serve() { # address, more flags
  at=$1; shift
  detcd --name default --listen-client-urls http://$at:2379 --advertise-client-urls http://$at:2379 --listen-peer-urls http://$at:2380 --initial-advertise-peer-urls http://$at:2380 \
    --initial-cluster default=http://$at:2380 "$@" 2>> $at.log &
  server=$!
  until detcdctl --endpoints=$at:2379 endpoint health; do sleep 0.2; done
}
`

// The install guide's settings bootstrap one cluster of three. A function stands in for systemd.
func TestPages_Install(t *testing.T) {
	suite.Long(t, suite.RealTime)
	story{
		page: "../../docs/install.md", from: "Bootstrap a cluster on three machines", until: "Settings",
		before: `systemctl() { (set -a; . ./$name.env; exec detcd) 2> $name.log & }`,
		fill:   []string{"/etc/default/detcd", "$name.env", "10.0.0.", "127.0.0."},
		around: [][2]string{
			{"name=m1 ip=10.0.0.1", "for n in 1 2 3; do name=m$n ip=10.0.0.$n"},
			{"systemctl enable", "COMMAND\ndone"},
			{"endpoint health", `until COMMAND; do sleep 0.2; done
detcdctl put k v
for n in 1 2 3; do detcdctl --endpoints=10.0.0.$n:2379 get k | grep -x v; done`},
		},
	}.try(t)
}

// The commands outside the migration runbooks, which internal/e2e/runbook runs. detcd plays etcd.
func TestPages_FromEtcd(t *testing.T) {
	suite.Long(t, suite.RealTime)
	story{
		page: "../../docs/migration.md", from: "Other methods",
		before: serving + `serve 127.0.0.2 --data-dir source
detcdctl --endpoints=127.0.0.2:2379 put k v`,
		fill: []string{"DETCD:2379", "127.0.0.3:2379", "ETCD:2379", "127.0.0.2:2379"},
		around: [][2]string{
			{"detcdutl hashkv", "hash=$(COMMAND | cut -d , -f 1)"},
			{"endpoint hashkv", "detcdctl get k | grep v\nCOMMAND | grep \" $hash,\""},
			{"make-mirror", `serve 127.0.0.3 --data-dir mirrored
COMMAND &
until detcdctl --endpoints=127.0.0.3:2379 get k | grep v; do sleep 0.2; done`},
		},
	}.try(t)
}

// Those of the README do. What make and go do there is tried elsewhere: here the programs are built already.
func TestPages_Readme(t *testing.T) {
	suite.Long(t, suite.RealTime)
	story{
		page: "../../README.md",
		before: serving + `make() {
  if [ "$1" = run ]; then mkdir bin; ln -s "$(command -v detcdctl)" bin/; serve 127.0.0.1; fi
}
go() { :; }`,
		around: [][2]string{
			{"detcdctl get", "COMMAND | grep hello"},
			{"kv/range", "{ COMMAND\n} | grep aGVsbG8="}, // hello
		},
	}.try(t, "curl")
}
