package runbook

import (
	"errors"
	"path/filepath"
	"sync"

	"github.com/detcd/detcd/netio/processtest"
)

var buildEtcd = sync.OnceValues(func() (string, error) {
	dir := filepath.Join(buildDir, "etcd")
	return dir, errors.Join(
		processtest.Build(filepath.Join(dir, "etcd"), "go.etcd.io/etcd/server/v3"),
		processtest.Build(filepath.Join(dir, "etcdutl"), "go.etcd.io/etcd/etcdutl/v3"))
})

// Etcd returns a directory with stock etcd and etcdutl, of the version in go.mod.
func (s *Site) Etcd() string {
	dir, err := buildEtcd()
	s.must(err)
	return dir
}
