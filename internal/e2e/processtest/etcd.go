package processtest

import (
	"os"
	"path/filepath"
)

// Etcd returns the path of the stock etcd binary for tests: DETCD_E2E_ETCD, or else the version in
// go.mod, which it builds in dir. Run it with Start and the same flags as detcd.
func Etcd(dir string) (path string, err error) {
	if path = os.Getenv("DETCD_E2E_ETCD"); path != "" {
		return path, nil
	}
	path = filepath.Join(dir, "etcd")
	return path, StockEtcd.buildAt(path, "etcd")
}
