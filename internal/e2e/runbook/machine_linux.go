package runbook

import (
	"crypto/x509"
	_ "embed"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/detcd/detcd/internal/shellword"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

//go:embed session.bash
var initialSession []byte

// Machine is a directory, a loopback address, a shell and services.
type Machine struct {
	Name, IP string

	site *Site
	root string

	mu       sync.Mutex
	env      []string
	services map[string]*Service
}

// Machine returns the machine that the docs call m<number>, at 10.0.0.<number>.
func (s *Site) Machine(number int) *Machine {
	if m := s.machines[number]; m != nil {
		return m
	}
	ip := fmt.Sprint(s.subnet, number)
	m := &Machine{Name: fmt.Sprint("m", number), IP: ip, site: s, root: filepath.Join(s.dir, ip),
		services: map[string]*Service{}}
	s.machines[number] = m
	for dir := range strings.FieldsSeq(
		"/etc/default /etc/detcd /mnt /root /tmp /usr/bin /usr/local/bin /var/lib /var/log") {
		s.must(os.MkdirAll(m.Path(dir), 0o700))
	}
	m.env = []string{"HOME=" + m.Path("/root"), "TMPDIR=" + m.Path("/tmp"),
		"PATH=" + m.Path("/usr/local/bin") + ":" + m.Path("/usr/bin") + ":" + os.Getenv("PATH")}
	s.must(os.WriteFile(m.Path("/session"), initialSession, 0o600))
	for _, dir := range s.installed {
		m.Install(dir)
	}
	m.writeCredentials()
	for _, name := range []string{"cleanup.sh", "cutover.sh", "prepare.sh", "share-disk.sh",
		"detcd.service", "etcd-stub.conf"} {
		m.installScript("deploy/systemd/" + name)
	}
	m.serveSystemctl()
	return m
}

// Machines returns several machines.
func (s *Site) Machines(numbers ...int) (machines []*Machine) {
	for _, number := range numbers {
		machines = append(machines, s.Machine(number))
	}
	return machines
}

func (m *Machine) writeCredentials() {
	s := m.site
	tlstest.Copy(s.T, s.ca.File, m.Path("/etc/detcd/ca.pem"))
	for _, name := range []string{"member", "client", "root"} {
		m.issue(name)
	}
}

// Renew replaces the files of the member's certificate and key, as a renewal job does.
func (m *Machine) Renew() {
	m.site.must(errors.Join(os.Remove(m.Path("/etc/detcd/member.pem")),
		os.Remove(m.Path("/etc/detcd/member.key"))))
	m.issue("member")
}

// issue writes a new certificate and key to /etc/detcd.
func (m *Machine) issue(name string) *x509.Certificate {
	s := m.site
	pair := s.ca.Issue(name, func(c *x509.Certificate) {
		c.IPAddresses = append(c.IPAddresses, net.ParseIP(m.IP))
	})
	tlstest.Copy(s.T, pair.CertFile, m.Path("/etc/detcd/"+name+".pem"))
	tlstest.Copy(s.T, pair.KeyFile, m.Path("/etc/detcd/"+name+".key"))
	return pair.Cert
}

// installScript puts a script of the repository where the package does, with its paths mapped.
func (m *Machine) installScript(name string) {
	text, err := os.ReadFile(filepath.Join("../../..", name))
	m.site.must(err)
	path := m.Path("/usr/share/doc/detcd/" + name)
	m.site.must(os.MkdirAll(filepath.Dir(path), 0o700))
	m.site.must(os.WriteFile(path, []byte(m.localize(string(text))), 0o600))
}

// Install puts the programs of a directory into /usr/bin. Running services are not restarted.
func (m *Machine) Install(dir string) {
	m.site.T.Helper()
	dir, err := filepath.Abs(dir)
	m.site.must(err)
	programs, err := os.ReadDir(dir)
	m.site.must(err)
	for _, program := range programs {
		link := m.Path("/usr/bin/" + program.Name())
		m.site.must(os.RemoveAll(link))
		m.site.must(os.Symlink(filepath.Join(dir, program.Name()), link))
	}
}

// Path maps a path of the docs to this run. A relative one is in /root.
func (m *Machine) Path(path string) string {
	switch {
	case !filepath.IsAbs(path):
		return filepath.Join(m.root, "root", path)
	case strings.HasPrefix(path, "/mnt"):
		return m.site.dir + path
	}
	return m.root + path
}

var (
	printedPath = regexp.MustCompile(
		`(^|[\s=:"'<>(,]|:-|file://)(/(?:etc|home|mnt|opt|root|run|srv|tmp|usr|var)\b[\w./-]*)`)
	printedAddress = regexp.MustCompile(`\b10\.0\.0\.|(IP:)?\b127\.0\.0\.1\b`)
)

// localize maps the paths and addresses of the docs to those of this run.
func (m *Machine) localize(text string) string {
	text = printedPath.ReplaceAllStringFunc(text, func(match string) string {
		parts := printedPath.FindStringSubmatch(match)
		if strings.HasPrefix(parts[2], m.site.dir) {
			return match
		}
		return parts[1] + m.Path(parts[2])
	})
	return printedAddress.ReplaceAllStringFunc(text, func(match string) string {
		switch match {
		case "10.0.0.":
			return m.site.subnet
		case "127.0.0.1":
			return m.IP
		}
		return match // in a certificate: all connections really come from 127.0.0.1
	})
}

// asPrinted is the reverse of localize.
func (m *Machine) asPrinted(text string) string {
	return strings.NewReplacer(m.root, "", m.site.dir, "", m.site.subnet, "10.0.0.").Replace(text)
}

// Setenv sets a variable for the shell and the services. The value is not mapped.
func (m *Machine) Setenv(name, value string) {
	m.mu.Lock()
	m.env = append(m.env, name+"="+value)
	m.mu.Unlock()
	m.appendLine("/session", "export "+name+"="+shellword.Quote(value))
}

func (m *Machine) appendLine(path, line string) {
	f, err := os.OpenFile(m.Path(path), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	m.site.must(err)
	defer f.Close()
	_, err = fmt.Fprintln(f, line)
	m.site.must(err)
}

// environ inherits only PATH, so that no setting of the host points a program elsewhere.
func (m *Machine) environ() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.env)
}

// Sh runs a script in the notation of the docs, expects it to succeed, and returns its output.
func (m *Machine) Sh(script string) string {
	m.site.T.Helper()
	return m.start(m.localize(script)).Wait()
}

// Try is Sh for a script that may fail.
func (m *Machine) Try(script string) (string, error) {
	m.site.T.Helper()
	return m.start(m.localize(script)).result()
}

// Copy copies a file to the same path on other machines.
func (m *Machine) Copy(path string, to ...*Machine) {
	m.site.T.Helper()
	for _, other := range to {
		tlstest.Copy(m.site.T, m.Path(path), other.Path(path))
	}
}
