package processtest

import (
	"os"
	"path/filepath"
)

// Etcd returns the program of stock etcd that tests run beside detcd: the one that DETCD_E2E_ETCD
// names, or else that of the version in go.mod, which it builds in dir. Start starts it, with the
// flags that detcd takes.
func Etcd(dir string) (path string, err error) {
	if path = os.Getenv("DETCD_E2E_ETCD"); path != "" {
		return path, nil
	}
	path = filepath.Join(dir, "etcd")
	return path, Build(path, "go.etcd.io/etcd/server/v3")
}
