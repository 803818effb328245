package main

import (
	"net"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"filippo.io/age"
	"google.golang.org/grpc"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

const drillPassed = "match the cluster"

func textOfFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	succeed(t, err)
	return string(text)
}

func TestDrill_WithAuthTLSAndEncryption(t *testing.T) {
	suite.Long(t, suite.RealTime)
	newKey := func() (recipient, file string) {
		key, err := age.GenerateHybridIdentity()
		file = vacant(t)
		succeed(t, err, os.WriteFile(file, []byte(key.String()), 0o600))
		return key.Recipient().String(), file
	}
	recipient, key := newKey()
	_, wrongKey := newKey()
	bucket, dir, _ := uploadedStory(t, recipient)
	ca := tlstest.NewAuthority(t, "ca")
	pair := ca.Issue("member", nil)
	settings := configFor(dir)
	settings.BackupTo = urlOf(bucket)
	settings.BackupRecipients = []string{recipient}
	settings.ListenClientURLs = []url.URL{{Scheme: "https", Host: "127.0.0.1:0"}}
	settings.ClientTLS = config.TLS{CertFile: pair.CertFile, KeyFile: pair.KeyFile,
		TrustedCAFile: ca.File}
	drill := "backup verify --endpoints https://" + startedWith(t, settings).ClientAddr().String()
	t.Setenv("ETCDCTL_CERT", pair.CertFile)
	t.Setenv("ETCDCTL_KEY", pair.KeyFile)
	mentions(t, refuses(t, drill, bucket, "--wait=0"), "the TLS flags", "certificate")
	t.Setenv("ETCDCTL_CACERT", ca.File)
	mentions(t, refuses(t, drill, bucket), "root role")
	mentions(t, refuses(t, drill, bucket, "--user=root:wrong"), "authentication failed", "root role")
	mentions(t, refuses(t, drill, bucket, "--user=root"), "needs a password")
	t.Setenv("ETCDCTL_USER", "root:secret")
	mentions(t, refuses(t, drill, bucket, "--user=root"), "conflicts")
	mentions(t, refuses(t, drill, bucket, "--identity", wrongKey), "--backup-recipient")
	mentions(t, says(t, drill, bucket, "--identity", key), drillPassed, "revision 7 (",
		"--series "+listed(t, bucket)[0].History)
}

func TestDrill_FailsOnceBackupsAreDropped(t *testing.T) {
	suite.Long(t, suite.RealTime)
	bucket := t.TempDir()
	settings := configFor(t.TempDir())
	settings.BackupTo = urlOf(bucket)
	member := startedWith(t, settings)
	metrics := vacant(t)
	drill := "backup verify --endpoints " + member.ClientAddr().String()
	out := says(t, drill, bucket, "-w=json")
	series := listed(t, bucket)[0].History
	mentions(t, out, `{"ok":true,"series":"`+series)

	mentions(t, refuses(t, drill, t.TempDir(), "--wait=1s", "--metrics-file", metrics),
		"no full backup", "URL")
	mentions(t, textOfFile(t, metrics), "\n"+drillMetric+" 0\n")
	says(t, drill, bucket, "--metrics-file", metrics)
	success := textOfFile(t, metrics)

	soonSo(t, "the uploads are done", func() bool { return len(listed(t, bucket)[0].EtcdFiles) > 0 })
	damaged := copyOfBucket(t, bucket)
	succeed(t, os.Truncate(filesOf(t, damaged, "*/base/*")[0], 0))
	mentions(t, refuses(t, drill, damaged), series+"/base/", "Move that object")

	succeed(t, member.Close(t.Context()))
	settings.BackupTo = ""
	at := startedWith(t, settings).ClientAddr().String()
	drill = "backup verify --wait=1s --endpoints " + at
	succeed(t, errorOf(clientOf(t, at, "").Put(t.Context(), "k", "v")))
	mentions(t, refuses(t, drill, bucket, "--metrics-file", metrics), "outdated", "all members have")
	if got := textOfFile(t, metrics); got != success || strings.HasSuffix(got, " 0\n") {
		t.Errorf("after a success:\n%safter a failure:\n%s", success, got)
	}
	t.Setenv("ETCDCTL_ENDPOINTS", at)
	mentions(t, says(t, "backup verify", bucket), "All objects are in order")
	mentions(t, refuses(t, "backup verify", bucket, "--metrics-file", metrics), "needs --endpoints")
	mentions(t, refuses(t, "backup verify --endpoints=", bucket), "empty")
}

func TestDrill_SkipsUnusableEndpoints(t *testing.T) {
	addresses := processtest.Addresses(t, 2) // a server without the call, and none
	listener, err := net.Listen("tcp", addresses[0])
	succeed(t, err)
	old := grpc.NewServer()
	go old.Serve(listener)
	defer old.Stop()
	settings := configFor(t.TempDir())
	settings.BackupTo = urlOf(t.TempDir())
	mentions(t, refuses(t, "backup verify --endpoints", addresses[0], settings.BackupTo), "older detcd")
	all := strings.Join(append(addresses, startedWith(t, settings).ClientAddr().String()), ",")
	mentions(t, says(t, "backup verify --endpoints", all, settings.BackupTo), drillPassed)
}

func TestDrill_OfAShadow(t *testing.T) {
	suite.Long(t, suite.RealTime)
	bucket := t.TempDir()
	ctx := t.Context()
	source, settings := sourceAndShadow(t, bucket)
	succeed(t, errorOf(source.Put(ctx, "k", "2")))
	at := startedWith(t, settings).ClientAddr().String()
	awaitUploaded(t, bucket, 2)
	succeed(t, errorOf(source.Grant(ctx, 3600)), errorOf(source.Put(ctx, "k", large("3"))),
		errorOf(source.Compact(ctx, 3)), errorOf(clientOf(t, at, "").Get(ctx, "k")))
	mentions(t, says(t, "backup verify --endpoints", at, bucket), drillPassed, "revision 3 (")
	mentions(t, refuses(t, "backup verify --wait=0 --endpoints", source.Endpoints()[0], bucket),
		"no backup series")
}

func TestDrill_HasWhatTheDeployedFilesUse(t *testing.T) {
	help := says(t, "backup verify --help")
	deployed := func(name string) string { return textOfFile(t, filepath.Join("../../deploy", name)) }
	text := deployed("systemd/detcd-drill.service") + deployed("systemd/detcd-drill.default")
	for _, m := range regexp.MustCompile(`(?:--|ETCDCTL_)([\w-]+)=`).FindAllStringSubmatch(text, -1) {
		mentions(t, help, " --"+strings.ToLower(m[1])+" ")
	}
	mentions(t, deployed("alerts.yaml"), drillMetric)
}
