package bucket

import (
	"crypto/ed25519"
	"encoding/pem"
	"errors"
	"io"
	"os"
	"testing"

	"golang.org/x/crypto/ssh"
)

func TestParseURL_Spellings(t *testing.T) {
	t.Setenv("AWS_ENDPOINT_URL_S3", "")
	t.Setenv("AWS_ENDPOINT_URL", "")
	at, err := parseURL("s3://bucket/p%26region=x%20?endpoint=127.0.0.1:9000")
	check(t, err)
	if at.prefix != "p&region=x /" || at.endpoint.String() != "https://127.0.0.1:9000" {
		t.Errorf("prefix %q at %v", at.prefix, at.endpoint)
	}
	_, err = parseURL("s3://bucket/p?endpoint=")
	wantError(t, err, "is empty")
}

func TestKeys_FilesSSHAndStdin(t *testing.T) {
	public, private, err := ed25519.GenerateKey(nil)
	check(t, err)
	sshPublic, err := ssh.NewPublicKey(public)
	check(t, err)
	sshPrivate, err := ssh.MarshalPrivateKey(private, "")
	check(t, err)
	native := keyed(t)
	both := "# ours\n" + native.Recipients[0] + "\r\n" + string(ssh.MarshalAuthorizedKey(sshPublic))
	dir := t.TempDir()
	b := open(t, dir, Options{Recipients: []string{file(t, both)}})
	_, err = b.Put("h/object", func(w io.Writer) error {
		_, err := io.WriteString(w, "content")
		return err
	})
	check(t, err)
	if _, err := b.Get("h/object"); !errors.Is(err, ErrNoKey) {
		t.Errorf("without a key: error %v", err)
	}

	defer func(stdin *os.File) { os.Stdin = stdin }(os.Stdin)
	os.Stdin, err = os.Open(native.IdentityFiles[0])
	check(t, err)
	defer os.Stdin.Close()
	for _, identity := range []string{"-", file(t, string(pem.EncodeToMemory(sshPrivate)))} {
		r, err := open(t, dirURL(dir), Options{IdentityFiles: []string{identity}}).Get("h/object")
		check(t, err)
		got, err := io.ReadAll(r)
		check(t, errors.Join(err, r.Close()))
		if string(got) != "content" {
			t.Errorf("with %s: %q", identity, got)
		}
	}
}
