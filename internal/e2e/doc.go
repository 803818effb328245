// Package e2e has detcd's end-to-end tests: real processes on loopback ports, stock clients
// (clientv3 and etcdctl), real signals and real files.
//
// Plain `go test` runs the main paths, and `-run .` all tests.
//
// The expectations were verified against stock etcd. DETCD_E2E_SERVER=/path/to/etcd runs all tests
// against that binary, and skips those of detcd's own files. With -rewrite it regenerates the
// expected responses in testdata. They always come from etcd, never from detcd.
//
// DETCD_E2E_PREVIOUS=/path/to/detcd names an earlier release, from 0.3.0 on, for the upgrade tests.
//
// DETCD_E2E_ETCD=/path/to/etcd names stock etcd for the tests that run it beside detcd. By default
// the version in go.mod is built.
//
// DETCD_E2E_LOGS=/a/directory keeps the members' output.
//
// DETCD_E2E=full runs the long forms and enforces detcd's time limits. Otherwise those are relaxed,
// since other packages' tests share the cores. -short skips the crash tests.
//
// Concurrency: tests that enforce a time limit, or kill members under heavy writes, run alone. The
// others mostly wait for elections or lease expiry, and run in parallel afterwards. Every test has
// its own clusters.
package e2e
