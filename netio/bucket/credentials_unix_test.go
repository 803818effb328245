//go:build unix

package bucket

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/detcd/detcd/netio/bucket/buckettest"
)

// Each look that hangs holds a thread, or a process. Go ends a program that has 10,000 threads.
func TestS3_CredentialsThatHangAreLookedForOnce(t *testing.T) {
	use(t, buckettest.StartFake(t).Env)
	pipe := filepath.Join(t.TempDir(), "credentials") // to open it hangs
	check(t, syscall.Mkfifo(pipe, 0o600))
	buckettest.Setenv(t, "AWS_ACCESS_KEY_ID=", "AWS_SECRET_ACCESS_KEY=",
		"AWS_SHARED_CREDENTIALS_FILE="+pipe)
	b := open(t, s3URL, Options{timeout: 100 * time.Millisecond})
	for range 5 {
		wantError(t, b.Check(), "no answer within")
	}
	stacks := make([]byte, 1<<20)
	stacks = stacks[:runtime.Stack(stacks, true)]
	if looks := strings.Count(string(stacks), "(*sessions).load("); looks > 1 {
		t.Errorf("%d looks hang", looks)
	}
	f, err := os.OpenFile(pipe, os.O_RDWR, 0) // that ends them
	check(t, err)
	check(t, os.Remove(pipe))
	check(t, f.Close())
}

func TestS3_CredentialProcess(t *testing.T) {
	const output = `{"Version": 1, "AccessKeyId": "of-process", "SecretAccessKey": "` + secret + `"`
	serveKey(t, "of-process")
	printing := func(text string) *Bucket {
		program := file(t, "#!/bin/sh\necho '"+text+"'\n")
		check(t, os.Chmod(program, 0o700))
		useProfile(t, "[default]\ncredential_process = "+program)
		return open(t, s3URL, Options{})
	}
	roundTrip(t, printing(output+"}"))
	err := printing(output).Check()
	wantError(t, err, "parse")
	if strings.Contains(err.Error(), secret) {
		t.Errorf("the error has the secret: %v", err)
	}
	t.Setenv("PATH", t.TempDir()) // no shell
	roundTrip(t, printing(output+"}"))
}
