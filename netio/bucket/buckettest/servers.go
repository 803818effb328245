package buckettest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// command hides the developer's settings, which servers read from the working directory, HOME and
// the environment.
func command(binary, dir string, args ...string) *exec.Cmd {
	cmd := exec.Command(binary, args...)
	cmd.Dir = dir
	cmd.Env = []string{"HOME=" + dir, "TMPDIR=" + dir}
	return cmd
}

// startProcess starts a server that must run until the test ends.
func startProcess(t testing.TB, cmd *exec.Cmd) {
	t.Helper()
	log := filepath.Join(cmd.Dir, "log")
	p, err := processtest.Start(cmd, log)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if !p.IsRunning() {
			output, _ := os.ReadFile(log)
			t.Errorf("%s exited:\n%s", cmd.Path, output[max(0, len(output)-2000):])
		}
		p.KillAndWait()
	})
}

// startMinIO returns the S3 address of a MinIO with one drive, no console and no outgoing requests.
func startMinIO(t testing.TB, binary, dir string) string {
	t.Helper()
	address := processtest.Addresses(t, 1)[0]
	cmd := command(binary, dir, "server", "--quiet", "--address", address, "data")
	cmd.Env = append(cmd.Env, "MINIO_ROOT_USER="+AccessKey, "MINIO_ROOT_PASSWORD="+SecretKey,
		"MINIO_BROWSER=off", "MINIO_UPDATE=off", "MINIO_CALLHOME_ENABLE=off",
		"MINIO_CI_CD=on") // allows a drive on the root file system, and preallocates less memory
	startProcess(t, cmd)
	return address
}

// Garage accepts only keys of this form.
const (
	garageAccessKey = "GK0123456789abcdef01234567"
	garageSecretKey = "7e577e577e577e577e577e577e577e577e577e577e577e577e577e577e577e57"
)

// startGarage returns the S3 address of a Garage with one node. Its discovery and tracing are off
// unless configured.
func startGarage(t testing.TB, binary, dir string) string {
	t.Helper()
	addresses := processtest.Addresses(t, 2)
	err := os.WriteFile(filepath.Join(dir, "garage.toml"), fmt.Appendf(nil, `
		metadata_dir = "meta"
		data_dir = "data"
		replication_factor = 1
		rpc_bind_addr = %[1]q
		rpc_public_addr = %[1]q
		rpc_secret = %q
		[s3_api]
		s3_region = %q
		api_bind_addr = %q`, addresses[1], garageSecretKey, region, addresses[0]), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	garage := func(args string) *exec.Cmd {
		return command(binary, dir, strings.Fields("-c garage.toml "+args)...)
	}
	startProcess(t, garage("server"))
	// Commands fail until the server is up.
	admin := func(args string) string {
		var out []byte
		if !processtest.Poll(suite.Timeout(), 100*time.Millisecond, func() bool {
			out, err = garage(args).CombinedOutput()
			return err == nil
		}) {
			t.Fatalf("garage %s: %v\n%s", args, err, out)
		}
		return string(out)
	}
	node, _, _ := strings.Cut(admin("node id -q"), "@")
	admin("layout assign -z a -c 10G " + node)
	admin("layout apply --version 1")
	admin("key import --yes " + garageAccessKey + " " + garageSecretKey)
	admin("key allow --create-bucket " + garageAccessKey)
	return addresses[0]
}
