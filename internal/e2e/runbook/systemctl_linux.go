package runbook

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// serveSystemctl serves the requests of the fake systemctl in session.bash. Services are children
// of the test, so they survive an interrupted step, as under systemd.
func (m *Machine) serveSystemctl() {
	s := m.site
	listener, err := net.Listen("tcp", m.IP+":0")
	s.must(err)
	m.appendLine("/systemd", listener.Addr().String())
	s.closers = append(s.closers, listener)
	s.background.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			s.background.Go(func() { m.handleSystemctl(conn) })
		}
	})
}

func (m *Machine) handleSystemctl(conn net.Conn) {
	defer conn.Close()
	line, err := bufio.NewReader(conn).ReadString('\n')
	if err != nil {
		return
	}
	args := strings.Fields(line)
	switch err := m.systemctl(args); {
	case err != nil:
		fmt.Fprintf(conn, "1\n%v\n", err)
	case slices.Contains(args, "is-active"):
		fmt.Fprint(conn, "0\nactive\n")
	case slices.Contains(args, "-pMainPID") && m.Service(args[len(args)-1]).IsRunning():
		fmt.Fprintf(conn, "0\n%d\n", m.Service(args[len(args)-1]).member.Process().Pid)
	case slices.Contains(args, "-pMainPID"):
		fmt.Fprint(conn, "0\n0\n")
	case slices.Contains(args, "-pFragmentPath"):
		fmt.Fprintf(conn, "0\n%s\n", m.Path("/usr/share/doc/detcd/deploy/systemd/detcd.service"))
	case slices.Contains(args, "-pUser"):
		fmt.Fprint(conn, "0\nunit-user\n")
	default:
		fmt.Fprint(conn, "0\n")
	}
}

func (m *Machine) systemctl(args []string) error {
	now := slices.Contains(args, "--now")
	block := !slices.Contains(args, "--no-block")
	words := slices.DeleteFunc(slices.Clone(args), func(a string) bool { return a[0] == '-' })
	if slices.Equal(words, []string{"daemon-reload"}) {
		return errors.Join(m.Service("etcd").loadDropIns(), m.Service("detcd").loadDropIns())
	}
	if len(words) != 2 {
		return fmt.Errorf("systemctl %v: give a verb and one unit", args)
	}
	if slices.Equal(words, []string{"start", "detcd-check"}) {
		return m.runAccessCheck()
	}
	service := m.Service(words[1])
	switch verb := words[0]; verb {
	case "start", "enable":
		if verb == "start" || now {
			return service.start(block)
		}
	case "stop", "disable":
		if verb == "stop" || now {
			return service.stop()
		}
	case "restart":
		return errors.Join(service.stop(), service.start(block))
	case "kill":
		if !strings.Contains(strings.Join(args, " "), "KILL") {
			return service.stop()
		}
		service.Kill()
		service.stubActive.Store(service.stub.Load())
	case "show", "cat", "reset-failed":
	case "is-active":
		if !service.IsRunning() {
			return errors.New("inactive")
		}
	default:
		return fmt.Errorf("systemctl %s is not supported", verb)
	}
	return nil
}

// runAccessCheck runs the unit of prepare.sh, without a sandbox. `make migration-test` has one.
func (m *Machine) runAccessCheck() error {
	unit := map[string]string{}
	path := m.Path("/run/systemd/system/detcd-check.service.d/zzz-check.conf")
	for _, line := range readEnvironmentFile(path) {
		name, value, _ := strings.Cut(line, "=")
		unit[name] = value
	}
	log := strings.TrimPrefix(unit["StandardError"], "file:")
	cmd := exec.Command("sh", "-c", unit["ExecStart"]+" 2>"+log)
	cmd.Env = readEnvironmentFile(unit["EnvironmentFile"])
	return cmd.Run()
}

// loadDropIns notes whether a drop-in has replaced the unit's program with a stub.
func (se *Service) loadDropIns() error {
	paths, err := filepath.Glob(se.Machine.Path("/etc/systemd/system/" + se.unit + ".service.d/*.conf"))
	stub := false
	for _, path := range paths {
		text, readErr := os.ReadFile(path)
		err = errors.Join(err, readErr)
		stub = stub || strings.Contains(string(text), "\nExecStart=/bin/true\n")
	}
	se.stub.Store(stub)
	return err
}
