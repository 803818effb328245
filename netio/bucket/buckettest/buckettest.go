// Package buckettest starts an S3 server on the loopback interface, for tests.
//
// It runs the binary that DETCD_S3_SERVER names: minio, garage or weed (SeaweedFS). The default is
// DETCD_WEED, or `weed` on the PATH. Without any, it runs an in-process fake, which stores objects
// in memory and checks no signatures.
package buckettest

import (
	"cmp"
	"context"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// The bucket and credentials of every server, except that Garage has its own credentials.
const (
	Bucket    = "backups"
	AccessKey = "detcd-tests"
	SecretKey = "a-secret-of-the-tests"

	region = "us-east-1"
)

// Server has one bucket, initially empty.
type Server struct {
	// URL names a prefix in the bucket, as s3://backups/prod. Callers may extend the path.
	URL string
	// Env has the endpoint and credentials for child processes. It overrides all variables that
	// could lead to the developer's own accounts.
	Env []string
	// Address is the server's host and port.
	Address string
	// Real is false for the fake.
	Real bool
	// Dir has a real server's files, for tests that damage them.
	Dir string
	// Client accesses the bucket directly.
	Client *minio.Core

	credentials []string // the variables that override those of func Env
}

// Start starts a server that stops when the test ends.
func Start(t testing.TB) *Server {
	t.Helper()
	binary := cmp.Or(os.Getenv("DETCD_S3_SERVER"), os.Getenv("DETCD_WEED"))
	if binary == "" {
		binary, _ = exec.LookPath("weed")
	}
	if binary == "" {
		t.Log("SeaweedFS is missing (weed, or DETCD_WEED): using an in-process S3 fake")
		return StartFake(t)
	}
	var s *Server
	dir := t.TempDir()
	switch filepath.Base(binary) {
	case "minio":
		s = newServer(t, startMinIO(t, binary, dir), AccessKey, SecretKey)
	case "garage":
		s = newServer(t, startGarage(t, binary, dir), garageAccessKey, garageSecretKey)
	default:
		s = newServer(t, startWeed(t, binary, dir), AccessKey, SecretKey)
	}
	s.Real, s.Dir = true, dir
	return s
}

// StartFake starts the in-process fake.
func StartFake(t testing.TB) *Server {
	t.Helper()
	fake := httptest.NewServer(gofakes3.New(s3mem.New()).Server())
	t.Cleanup(fake.Close)
	return newServer(t, fake.Listener.Addr().String(), AccessKey, SecretKey)
}

// newServer creates the bucket, and waits until it accepts writes.
func newServer(t testing.TB, address, accessKey, secretKey string) *Server {
	t.Helper()
	client, err := minio.NewCore(address, &minio.Options{Region: region, MaxRetries: 1,
		Creds: credentials.NewStaticV4(accessKey, secretKey, "")})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	const key = "ready"
	for {
		_ = client.MakeBucket(ctx, Bucket, minio.MakeBucketOptions{}) // the put detects a failure
		_, err := client.PutObject(ctx, Bucket, key, strings.NewReader(key), int64(len(key)), "",
			"", minio.PutObjectOptions{DisableContentSha256: true})
		if err == nil {
			err = client.RemoveObject(ctx, Bucket, key, minio.RemoveObjectOptions{})
		}
		if err == nil {
			break
		} else if ctx.Err() != nil {
			t.Fatalf("the S3 server accepts no writes: %v", err)
		}
		time.Sleep(100 * time.Millisecond)
	}
	keys := []string{"AWS_ACCESS_KEY_ID=" + accessKey, "AWS_SECRET_ACCESS_KEY=" + secretKey}
	return &Server{URL: "s3://" + Bucket + "/prod", Env: append(Env(t, address), keys...),
		Address: address, Client: client, credentials: keys}
}

// Env returns Server.Env for a test's own server at address.
func Env(t testing.TB, address string) []string {
	missing := filepath.Join(t.TempDir(), "missing")
	return []string{
		"AWS_ENDPOINT_URL=http://" + address, "AWS_REGION=" + region,
		"AWS_ACCESS_KEY_ID=" + AccessKey, "AWS_SECRET_ACCESS_KEY=" + SecretKey,
		"AWS_CONFIG_FILE=" + missing, "AWS_SHARED_CREDENTIALS_FILE=" + missing,
		"AWS_ENDPOINT_URL_S3=", "AWS_ENDPOINT_URL_STS=", "AWS_ACCESS_KEY=", "AWS_SECRET_KEY=",
		"AWS_SESSION_TOKEN=", "AWS_PROFILE=", "AWS_WEB_IDENTITY_TOKEN_FILE=", "AWS_CA_BUNDLE=",
		"AWS_DEFAULT_PROFILE=", "AWS_DEFAULT_REGION=", "AWS_ROLE_ARN=",
		"AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=", "AWS_USE_DUALSTACK_ENDPOINT=",
		"AWS_USE_FIPS_ENDPOINT=", "AWS_EC2_METADATA_DISABLED=true",
		"AWS_EC2_METADATA_SERVICE_ENDPOINT=http://" + address,
		"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=", "AWS_CONTAINER_CREDENTIALS_FULL_URI=",
		"AWS_CONTAINER_AUTHORIZATION_TOKEN=", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=",
		// Requests to any host but loopback also go to the test's server.
		"HTTP_PROXY=http://" + address, "HTTPS_PROXY=http://" + address, "NO_PROXY=localhost",
	}
}

// Setenv sets variables such as Server.Env in this process until the test ends.
func Setenv(t testing.TB, env ...string) {
	for _, variable := range env {
		name, value, _ := strings.Cut(variable, "=")
		if !strings.HasSuffix(name, "_PROXY") { // net/http would cache it beyond the test
			t.Setenv(name, value)
		}
	}
}
