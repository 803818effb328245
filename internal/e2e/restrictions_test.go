package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

// securedMember is a member with mutual TLS, and the files that a case may change.
type securedMember struct {
	*member
	ca  *tlstest.Authority
	own tlstest.Pair
}

func (s securedMember) read(file string) string {
	return string(must[[]byte](s.t)(os.ReadFile(file)))
}

// write returns the path of a new file.
func (s securedMember) write(text string) string {
	file := filepath.Join(s.t.TempDir(), "file")
	noError(s.t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

// honestSettings lie next to those that prevent the start. Each returns more flags.
var honestSettings = map[string]func(s securedMember) []string{
	"a bundle with comments": func(s securedMember) []string {
		ca := s.read(s.ca.File)
		retired := "# " + strings.ReplaceAll(ca, "\n", "\n# ")
		bundle := strings.ReplaceAll(retired+"\nsubject=CN = ca\n"+ca, "\n", "\r\n")
		return []string{"--trusted-ca-file", s.write(strings.TrimSpace(bundle))}
	},
	"a chain and its key in one file": func(s securedMember) []string {
		file := s.write(s.read(s.own.CertFile) + s.read(s.ca.File) + s.read(s.own.KeyFile))
		return []string{"--cert-file", file, "--key-file", file}
	},
	"a CRL with a final newline": func(s securedMember) []string {
		crl := s.write("")
		s.ca.Revoke(crl, s.ca.Issue("former", nil))
		return []string{"--client-crl-file", s.write(s.read(crl) + "\n")}
	},
	"an allowed name": func(securedMember) []string {
		return []string{"--client-cert-allowed-hostname", "127.0.0.1"}
	},
	"plain URLs on loopback": func(s securedMember) []string {
		return []string{"--listen-metrics-urls", "http://" + freeAddress(s.t),
			"--listen-client-urls", "https://" + s.client + ",http://" + freeAddress(s.t)}
	},
	"a configuration file with empty restrictions": func(s securedMember) []string {
		return []string{"--config-file", s.write(fmt.Sprintf(`name: m0
data-dir: %[1]s
listen-client-urls: https://%[2]s
advertise-client-urls: https://%[2]s
listen-peer-urls: %[3]s
initial-advertise-peer-urls: %[3]s
initial-cluster: m0=%[3]s
client-transport-security:
  cert-file: %[4]s
  key-file: %[5]s
  client-cert-auth: true
  trusted-ca-file: %[6]s
  auto-tls: false
peer-transport-security:
  client-cert-auth: false
  trusted-ca-file:
  allowed-cn:
  allowed-hostname:
`, s.dir, s.client, s.peerURL(), s.own.CertFile, s.own.KeyFile, s.ca.File))}
	},
}

func TestRestrictions_HonestSettingsServeEtcdctl(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	for name, settings := range honestSettings {
		t.Run(name, func(t *testing.T) {
			besideEtcd(t, func(t *testing.T, m *member, _ bool) {
				ca, url := tlstest.NewAuthority(t, "ca"), "https://"+m.client
				own, client := ca.Issue("server", nil), ca.Issue("app", nil)
				m.flags = append(m.flags,
					"--listen-client-urls", url, "--advertise-client-urls", url,
					"--cert-file", own.CertFile, "--key-file", own.KeyFile,
					"--client-cert-auth", "--trusted-ca-file", ca.File)
				m.flags = append(m.flags, settings(securedMember{m, ca, own})...)
				m.start()
				etcdctl := func(args ...string) (string, error) {
					return output(etcdctlBinary, append(args, "--endpoints", url,
						"--cacert", ca.File, "--cert", client.CertFile, "--key", client.KeyFile)...)
				}
				eventually(t, "a put", func() error {
					_, err := etcdctl("put", "k", "v")
					return err
				})
				if got, err := etcdctl("get", "k"); err != nil || got != "k\nv\n" {
					t.Errorf("read %q, %v", got, err)
				}
			})
		})
	}
}
