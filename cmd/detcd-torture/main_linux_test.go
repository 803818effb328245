package main

import (
	"os"
	"path/filepath"
	"testing"
)

// A wrong binary must be told of at once, and not by a failure after minutes of load.
func TestTorture_RefusesWrongBinaries(t *testing.T) {
	dir := t.TempDir()
	script := func(name, says string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte("#!/bin/sh\necho "+says+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
		return path
	}
	detcd, etcd := script("detcd", "etcd Version: 3 detcd"), script("etcd", "etcd Version: 3")
	other := script("other", "hello")
	refused(t, "is not an etcd-compatible server", "-server", other)
	refused(t, "put detcdutl beside", "-server", detcd)
	script("detcdutl", "")
	refused(t, "put etcdutl beside", "-server", etcd)
	refused(t, "can't be members of one cluster", "-server", detcd, "-old", etcd)
	refused(t, "-old: "+other+" is not an etcd-compatible server", "-server", detcd, "-old", other)
	refused(t, "-etcd: "+other+" is not an etcd-compatible server", "-server", detcd, "-etcd", other)
}
