package e2e

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// The restored cluster has the same key for JWTs, and reaches the lost history's indexes and auth
// revisions again.
func TestBucket_ARestoreExpiresJWTs(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	key, keyFile := []byte("a key for tokens"), filepath.Join(t.TempDir(), "key")
	noError(t, os.WriteFile(keyFile, key, 0o600))
	b := bucketUser{url: "file://" + t.TempDir()}
	c := newCluster(t, 1, "--auth-token", "jwt,sign-method=HS256,ttl=1h,priv-key="+keyFile)
	m := c.members[0]
	b.startWithBackups(c)
	enableAuth(t, newClient(t, m), "word")
	root, err := clientv3.New(clientv3.Config{Endpoints: []string{m.client},
		Username: "root", Password: "root-word", Context: t.Context()})
	noError(t, err)
	defer root.Close()
	status := must[*clientv3.AuthStatusResponse](t)(root.AuthStatus(t.Context()))
	selfSigned, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"username": "alice",
		"revision": status.AuthRevision, "exp": time.Now().Add(time.Hour).Unix()}).SignedString(key)
	noError(t, err)
	tokens := []string{selfSigned, tokenOf(t, m, "alice", "word")}
	m.stopCleanly()

	m.flags = append(m.flags, "--backup-to=off")
	m.start()
	must[*clientv3.AuthRoleAddResponse](t)(root.RoleAdd(t.Context(), "lost"))
	tokens = append(tokens, tokenOf(t, m, "alice", "word"))
	for _, token := range tokens {
		wantToken(t, m, token, "app/1", "ok") // a restart expires none
	}
	c.loseAll()
	b.restore(c)
	m.start()
	for range 50 { // the client logs in again by itself
		put(t, root, "key", "value")
	}
	must[*clientv3.AuthRoleAddResponse](t)(root.RoleAdd(t.Context(), "new"))
	for _, token := range tokens {
		wantToken(t, m, token, "app/1", saysVoid)
	}
	wantToken(t, m, tokenOf(t, m, "alice", "word"), "app/1", "ok")
}
