package certs

import (
	"crypto/rand"
	"crypto/x509"
	"errors"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"

	"github.com/detcd/detcd/netio/tls"
)

// pki is a directory under test, with a clock.
type pki struct {
	t   *testing.T
	dir string
	now time.Time
}

var first = Request{Members: []string{"m1=10.0.0.1,m2=10.0.0.2"}, Clients: []string{"root"},
	AnonymousClients: []string{"web"}}

func emptyPKI(t *testing.T) *pki {
	return &pki{t, filepath.Join(t.TempDir(), "pki"), time.Now()}
}

func newPKI(t *testing.T) *pki {
	p := emptyPKI(t)
	p.update(first)
	return p
}

func (p *pki) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *pki) path(name string) string { return filepath.Join(p.dir, name) }

func (p *pki) read(name string) string {
	p.t.Helper()
	text, err := os.ReadFile(p.path(name))
	p.must(err)
	return string(text)
}

func (p *pki) write(name, text string) { p.must(os.WriteFile(p.path(name), []byte(text), 0o600)) }

func (p *pki) try(r Request) (*Result, error) {
	r.Now = p.now
	if r.Days == 0 {
		r.Days = 365
	}
	return Update(p.dir, r)
}

func (p *pki) update(r Request) []Issued {
	p.t.Helper()
	result, err := p.try(r)
	p.must(err)
	return result.Issued
}

func (p *pki) files() map[string]string {
	files := map[string]string{}
	_ = fs.WalkDir(os.DirFS(p.dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			files[name] = p.read(name)
		}
		return err
	})
	return files
}

// changes checks which existing files an update changes.
func (p *pki) changes(r Request, want string) {
	p.t.Helper()
	before := p.files()
	p.update(r)
	after := p.files()
	maps.DeleteFunc(before, func(name, text string) bool { return after[name] == text })
	if got := slices.Sorted(maps.Keys(before)); !slices.Equal(got, strings.Fields(want)) {
		p.t.Errorf("%+v changed %v, want %s", r, got, want)
	}
}

// refuses checks that an update fails, and changes nothing.
func (p *pki) refuses(r Request, want string) {
	p.t.Helper()
	before := p.files()
	if _, err := p.try(r); err == nil || !strings.Contains(err.Error(), want) {
		p.t.Errorf("%+v: error %v, want %q", r, err, want)
	}
	if !maps.Equal(before, p.files()) {
		p.t.Errorf("%+v was refused, but changed files", r)
	}
}

// verify checks a certificate and its key as the holder of a bundle would.
func (p *pki) verify(pair, bundle, host string, usage x509.ExtKeyUsage) error {
	cert, _, err := tls.ParseKeyPair([]byte(p.read(pair+".pem")), []byte(p.read(pair+".key")))
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(p.read(bundle)))
	_, err = cert.Verify(x509.VerifyOptions{Roots: roots, DNSName: host, CurrentTime: p.now,
		KeyUsages: []x509.ExtKeyUsage{usage}})
	return err
}

const asClient, asServer = x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth

// works checks all connections between the holders of the first request.
func (p *pki) works() {
	p.t.Helper()
	p.must(errors.Join(
		p.verify("members/m1/peer", "members/m2/peer-ca.pem", "10.0.0.1", asServer),
		p.verify("members/m2/peer", "members/m1/peer-ca.pem", "10.0.0.2", asClient),
		p.verify("members/m1/member", "clients/root/ca.pem", "10.0.0.1", asServer),
		p.verify("members/m2/member", "members/m2/ca.pem", "127.0.0.1", asClient),
		p.verify("clients/root/client", "members/m1/ca.pem", "", asClient),
		p.verify("anonymous-clients/web/client", "members/m2/ca.pem", "", asClient)))
}

func TestUpdate_SeparatesPeersClientsAndUsers(t *testing.T) {
	p := newPKI(t)
	p.update(Request{Members: []string{"root=10.0.0.3"}, Clients: []string{"member"}})
	p.works()
	for what, err := range map[string]error{
		"a client as a peer":   p.verify("clients/member/client", "members/m1/peer-ca.pem", "", asClient),
		"a client as a server": p.verify("clients/member/client", "clients/root/ca.pem", "", asServer),
		"a peer as a client":   p.verify("members/root/peer", "members/m1/ca.pem", "", asClient),
		"another's address":    p.verify("members/m1/peer", "members/m2/peer-ca.pem", "10.0.0.2", asServer),
	} {
		if err == nil {
			t.Errorf("%s is accepted", what)
		}
	}
	for name, user := range map[string]string{"members/root/member.pem": "",
		"anonymous-clients/web/client.pem": "", "clients/root/client.pem": "root"} {
		cert, err := readCert(p.path(name))
		p.must(err)
		if cert.Subject.CommonName != user || cert.IsCA {
			t.Errorf("%s is for %v, want the user %q", name, cert.Subject, user)
		}
	}
}

func TestUpdate_Addresses(t *testing.T) {
	for text, endpoint := range map[string]string{
		"10.0.0.1":                  "10.0.0.1:2379",
		" 10.0.0.1\r":               "10.0.0.1:2379",
		"http://10.0.0.1:2380":      "10.0.0.1:2379",
		"https://A.example.:12379/": "a.example:12379",
		"my_host:1":                 "my_host:1",
		"3com":                      "3com:2379",
		"2001:DB8::1":               "[2001:db8::1]:2379",
		"[2001:db8::1]":             "[2001:db8::1]:2379",
		"https://[2001:db8::1]:7":   "[2001:db8::1]:7",
		"::ffff:10.0.0.1":           "10.0.0.1:2379",
	} {
		p := emptyPKI(t)
		p.update(Request{Members: []string{"m=" + text + ",*.svc", "m=10.9.9.9"}})
		p.update(Request{}) // from the saved addresses
		if env := p.read("members/m/client.env"); !strings.Contains(env, "https://"+endpoint) {
			t.Errorf("%q: want %s in\n%s", text, endpoint, env)
		}
		host := endpoint[:strings.LastIndex(endpoint, ":")]
		for _, host := range []string{host, "x.svc", "10.9.9.9", "localhost", "::1"} {
			p.must(p.verify("members/m/member", "ca/ca.pem", host, asServer))
			p.must(p.verify("members/m/peer", "ca/peer-ca.pem", host, asServer))
		}
	}
}

func TestUpdate_RefusesBadInput(t *testing.T) {
	p := emptyPKI(t)
	p.refuses(Request{Clients: []string{"app"}}, "has no members")
	p.update(first)
	for _, text := range []string{"", "0.0.0.0", "https://[::]:2379", "10.0.0.256", "10.0.0.01",
		"10.0.0.1/24", "fe80::1%eth0", "unix://socket", "https://", "a b", "a:0", "a:65536", "a:b",
		"user@a", "bücher.example", "a..b", "a,"} {
		p.refuses(Request{Members: []string{"m3=" + text}}, "invalid address")
	}
	for _, name := range []string{"", "..", "../ca", "a/b", `a\b`, ".hidden", "a\nb"} {
		p.refuses(Request{Clients: []string{"app", name}}, "invalid name")
	}
	p.refuses(Request{Members: []string{"10.0.0.3"}}, "want NAME=ADDRESS")
	p.refuses(Request{Members: []string{"m3=*.svc"}}, "without a wildcard")
	p.refuses(Request{Clients: []string{"Root"}}, "differ only in case")
	p.refuses(Request{Days: -1}, "--days")
	p.refuses(Request{Days: 1 << 30}, "--days")
	p.refuses(Request{Rotate: "true"}, "begin, switch or finish")
}

func TestUpdate_ChangesOnlyWhatIsNamed(t *testing.T) {
	p := newPKI(t)
	const certs = `anonymous-clients/web/client.pem clients/root/client.pem
		members/m1/member.pem members/m1/peer.pem members/m2/member.pem members/m2/peer.pem`
	p.now = p.now.Add(400 * day)
	if p.verify("members/m1/peer", "ca/peer-ca.pem", "", asClient) == nil {
		t.Error("a certificate outlasts its days")
	}
	p.changes(Request{}, certs)
	p.works()
	p.changes(first, certs)
	p.changes(Request{Clients: []string{"app"}}, "")
	p.must(os.RemoveAll(p.path("clients/app")))
	p.changes(Request{Members: []string{"m3=10.0.0.3"}}, `anonymous-clients/web/client.env
		clients/root/client.env members/m1/client.env members/m2/client.env`)
	if exists(p.path("clients/app")) {
		t.Error("a deleted client is back")
	}
	p.must(os.CopyFS(p.path("clients/copy"), os.DirFS(p.path("clients/root"))))
	p.changes(Request{Clients: []string{"copy"}},
		"clients/copy/client.env clients/copy/client.key clients/copy/client.pem")
}

func TestUpdate_ToleratesClocksThatAreBehind(t *testing.T) {
	p := newPKI(t)
	p.now = p.now.Add(-14 * time.Hour)
	p.works()
	p.now = p.now.Add(-day)
	p.refuses(Request{}, "clock")
}

func TestUpdate_NoCertificateOutlivesItsCA(t *testing.T) {
	p := newPKI(t)
	p.now = p.now.Add(caValidity - 10*day)
	ca, err := readCert(p.path("ca/ca.pem"))
	p.must(err)
	issued := p.update(Request{Clients: []string{"root"}})[0]
	cert, err := readCert(p.path("clients/root/client.pem"))
	p.must(err)
	if !issued.LimitedByCA || !issued.Expires.Equal(ca.NotAfter) || !cert.NotAfter.Equal(ca.NotAfter) {
		t.Errorf("issued %+v until %v; the CA expires at %v", issued, cert.NotAfter, ca.NotAfter)
	}
}

func TestUpdate_ReplacesAnUnusableCAOnlyWhenAsked(t *testing.T) {
	for name, damage := range map[string]func(*pki){
		"missing key": func(p *pki) { p.must(os.Remove(p.path("ca/peer-ca.key"))) },
		"empty key":   func(p *pki) { p.write("ca/ca.key", "") },
		"wrong key":   func(p *pki) { p.write("ca/peer-ca.key", p.read("ca/ca.key")) },
		"expired":     func(p *pki) { p.now = p.now.Add(caValidity + day) },
	} {
		t.Run(name, func(t *testing.T) {
			p := newPKI(t)
			damage(p)
			p.refuses(first, "rotate-the-ca")
			for _, phase := range []Phase{Begin, Switch, Finish} {
				p.update(Request{Rotate: phase})
			}
			p.works()
		})
	}
}

func TestUpdate_RefusesAMissingOrSharedCA(t *testing.T) {
	p := newPKI(t)
	p.must(os.Rename(p.path("ca"), p.path("backup")))
	p.refuses(first, "is missing")
	p.refuses(Request{Rotate: Begin}, "is missing")
	p.must(os.Rename(p.path("backup"), p.path("ca")))
	p.write("ca/peer-ca.pem", p.read("ca/ca.pem"))
	p.refuses(first, "separate")
	p.write("ca/peer-ca.pem", p.read("members/m1/peer.pem"))
	p.refuses(first, "must have only CAs")
	p.must(os.Remove(p.path("ca/peer-ca.pem")))
	p.refuses(first, "each member has a copy")
	p.write("ca/peer-ca.pem", p.read("members/m1/peer-ca.pem"))
	p.update(first)
	p.works()
}

// These are the steps of docs/security.md#keep-an-existing-ca.
func TestUpdate_KeepsAnExistingCA(t *testing.T) {
	p, existing := newPKI(t), newPKI(t)
	p.write("ca/ca.pem", existing.read("ca/ca.pem"))
	p.write("ca/ca.key", existing.read("ca/ca.key"))
	p.update(Request{})
	p.works()
	p.must(os.CopyFS(p.path("app"), os.DirFS(existing.path("clients/root"))))
	p.must(p.verify("app/client", "members/m1/ca.pem", "", asClient))
	p.must(p.verify("members/m1/member", "app/ca.pem", "10.0.0.1", asServer))
}

// Clients trust only the root, and another CA has signed some of their certificates.
func TestUpdate_KeepsTheChainAndBundleOfAnExistingCA(t *testing.T) {
	p, root, other := newPKI(t), newPKI(t), newPKI(t)
	now := time.Now()
	rootKey, err := loadCA(root.path("ca/ca"), now)
	p.must(err)
	template := *rootKey.cert
	template.MaxPathLen, template.MaxPathLenZero = -1, false
	der, err := x509.CreateCertificate(rand.Reader, &template, &template, rootKey.key.Public(),
		rootKey.key)
	p.must(err)
	root.write("ca/ca.pem", string(encodeCert(der)))
	own, err := loadCA(p.path("ca/ca"), now)
	p.must(err)
	intermediate, err := x509.CreateCertificate(rand.Reader, own.cert, &template, own.key.Public(),
		rootKey.key)
	p.must(err)
	p.write("ca/ca.pem",
		string(encodeCert(intermediate))+root.read("ca/ca.pem")+other.read("ca/ca.pem"))
	p.update(Request{})
	p.works()
	p.must(os.CopyFS(p.path("app"), os.DirFS(other.path("clients/root"))))
	p.must(p.verify("app/client", "members/m1/ca.pem", "", asClient))

	sent, err := readCerts(p.path("members/m1/member.pem"))
	p.must(err)
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	options.Roots.AppendCertsFromPEM(encodeCert(der))
	for _, c := range sent[1:] {
		options.Intermediates.AddCert(c)
	}
	_, err = sent[0].Verify(options)
	p.must(err)
}

func TestUpdate_ReadsFilesSavedOnWindows(t *testing.T) {
	p := newPKI(t)
	for _, name := range []string{"ca/ca.pem", "ca/ca.key", "members/m1/addresses"} {
		p.write(name, "\ufeff"+strings.ReplaceAll(p.read(name), "\n", " \r\n"))
	}
	p.write("members/.DS_Store", "")
	p.write("clients/notes.txt", "")
	p.update(Request{})
	p.works()
}

func TestUpdate_SettingsFollowALineWithoutANewline(t *testing.T) {
	appended := "ETCD_NAME=m1" + newPKI(t).read("members/m1/member.env")
	if !strings.HasPrefix(appended, "ETCD_NAME=m1\n") {
		t.Errorf("two settings are joined:\n%s", appended)
	}
}

func TestRotation_KeepsItsOrder(t *testing.T) {
	p := newPKI(t)
	original := p.files()
	p.refuses(Request{Rotate: Switch}, "=begin first")
	p.changes(Request{Rotate: Begin}, `anonymous-clients/web/ca.pem clients/root/ca.pem
		members/m1/ca.pem members/m1/peer-ca.pem members/m2/ca.pem members/m2/peer-ca.pem`)
	p.changes(Request{Rotate: Begin}, "")
	p.refuses(Request{Rotate: Finish}, "=switch first")
	p.update(Request{Clients: []string{"during"}})
	p.must(p.verify("clients/during/client", "ca/ca.pem", "", asClient))

	p.update(Request{Rotate: Switch})
	p.update(Request{Rotate: Switch})
	p.works()
	p.refuses(Request{Rotate: Begin}, "=finish first")
	p.update(Request{Rotate: Finish})
	p.changes(Request{Rotate: Finish}, "")
	p.works()
	p.must(p.verify("clients/during/client", "members/m1/ca.pem", "", asClient))
	for name, text := range original {
		isPEM := strings.HasPrefix(text, "-----BEGIN")
		if isPEM && strings.Contains(p.read(name), text) {
			t.Errorf("%s has survived the rotation", name)
		}
	}
	if p.read("ca.retired/ca.key") != original["ca/ca.key"] {
		t.Error("the old CA is lost")
	}
	for _, phase := range []Phase{Begin, Switch, Finish} {
		p.update(Request{Rotate: phase})
	}
	p.works()
}

func TestUpdate_CompletesAnInterruptedOne(t *testing.T) {
	p := emptyPKI(t)
	p.must(os.MkdirAll(p.path("ca.tmp"), 0o700))
	p.write("ca.tmp/ca.key", "-----BEGIN")
	p.update(first)

	p.must(os.Mkdir(p.path("members/m3"), 0o700))
	p.refuses(Request{}, "Name it in the command")
	p.update(Request{Members: []string{"m3=10.0.0.3"}})

	p.update(Request{Rotate: Begin})
	p.must(os.Rename(p.path("ca"), p.path("ca.old")))
	p.refuses(first, "repeat --rotate-ca=switch")
	// This fails the run between a key and its certificate.
	p.must(os.MkdirAll(p.path("members/m2/.tmp/occupied"), 0o700))
	if _, err := p.try(Request{Rotate: Switch}); err == nil {
		t.Fatal("the run was not interrupted")
	}
	p.must(os.RemoveAll(p.path("members/m2/.tmp")))
	p.refuses(Request{Rotate: Finish}, "repeat --rotate-ca=switch")
	p.write("clients/root/client.key", "-----BEGIN")
	p.update(Request{Rotate: Switch})
	p.update(Request{Rotate: Finish})
	p.works()
}

func TestUpdate_RunsAlone(t *testing.T) {
	p := newPKI(t)
	lock, err := fileutil.TryLockFile(p.path(".lock"), os.O_WRONLY, 0o600)
	p.must(err)
	_, err = p.try(first)
	p.must(lock.Close())
	if err == nil || !strings.Contains(err.Error(), "another process") {
		t.Errorf("error %v", err)
	}
	p.update(first)
}

func TestUpdate_Modes(t *testing.T) {
	if runtime.GOOS == "windows" {
		return
	}
	p := newPKI(t)
	p.must(os.Chmod(p.path("members/m2/peer.key"), 0o640))
	p.update(Request{Rotate: Begin})
	p.update(Request{Rotate: Switch})
	for name, want := range map[string]fs.FileMode{".": 0o700, "ca": 0o700, "members": 0o700,
		"ca/ca.key": 0o600, "members/m1/peer.key": 0o600, "members/m2/peer.key": 0o640,
		"clients/root/client.key": 0o600, "members/m1/peer.pem": 0o644} {
		info, err := os.Stat(p.path(name))
		p.must(err)
		if info.Mode().Perm() != want {
			t.Errorf("%s has mode %v, want %v", name, info.Mode(), want)
		}
	}
}

func TestUpdate_AShellReadsTheSettingsAsText(t *testing.T) {
	if runtime.GOOS == "windows" {
		return
	}
	const name = "it's $(echo a) `b` ü"
	p := emptyPKI(t)
	p.update(Request{Members: []string{"m1=::1,m2=b"}, Clients: []string{name}})
	out, err := exec.Command("sh", "-c", `. "$0" && echo "$ETCDCTL_ENDPOINTS $ETCDCTL_KEY"`,
		p.path("clients/"+name+"/client.env")).CombinedOutput()
	want := "https://[::1]:2379,https://b:2379 " + p.path("clients/"+name+"/client.key") + "\n"
	if err != nil || string(out) != want {
		t.Errorf("printed %q, error %v, want %q", out, err, want)
	}
}
