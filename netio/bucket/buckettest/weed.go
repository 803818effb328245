package buckettest

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/detcd/detcd/internal/e2e/processtest"
)

// startWeed starts all SeaweedFS components in one process, and returns its S3 address.
func startWeed(t testing.TB, weed, dir string) string {
	t.Helper()
	users := filepath.Join(dir, "users.json")
	err := os.WriteFile(users, fmt.Appendf(nil, `{"identities": [{"name": "tests",
		"credentials": [{"accessKey": %q, "secretKey": %q}],
		"actions": ["Admin", "Read", "Write", "List"]}]}`, AccessKey, SecretKey), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	args := []string{"-logtostderr", "server", "-dir=" + dir, "-s3", "-s3.config=" + users,
		// By default it listens on the machine's own address. Nothing else here dials out.
		"-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.peers=none",
		"-s3.port.iceberg=0", "-s3.iam=false",
		"-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock",
		"-volume.max=100", "-master.volumeSizeLimitMB=1024", "-volume.minFreeSpace=100MiB"}
	components := []string{"s3", "master", "volume", "filer"}
	addresses := processtest.Addresses(t, 2*len(components))
	for i, address := range addresses {
		_, port, _ := net.SplitHostPort(address)
		flag := []string{"port", "port.grpc"}[i%2]
		args = append(args, fmt.Sprintf("-%s.%s=%s", components[i/2], flag, port))
		if flag == "port.grpc" { // no flag moves this socket, and a killed process leaves it
			socket := fmt.Sprintf("/tmp/seaweedfs-%s-grpc-%s.sock", components[i/2], port)
			t.Cleanup(func() { _ = os.Remove(socket) })
		}
	}
	startProcess(t, command(weed, dir, args...))
	return addresses[0]
}
