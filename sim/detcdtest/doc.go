// Package detcdtest tests programs that use etcd against a simulated cluster that fails by seed.
//
//	detcdtest.Run(t, detcdtest.Config{Seeds: 50}, func(t *testing.T, c *detcdtest.Cluster) {
//		c.Host("worker-1").Go(myService) // func(context.Context, *clientv3.Client)
//		c.InjectFaults(2 * time.Minute)  // virtual time
//		// Check the service's state here.
//	})
//
// The members run detcd's own consensus, storage and API code, with a simulated clock, network and
// disk. They also return the errors that etcd returns and detcd avoids. [Run] uses the virtual time
// of testing/synctest. [Start] uses real time and loopback ports, for programs that cannot run in a
// synctest bubble.
//
// A seed fixes the faults and their timing, but not Go's scheduler, so two runs of a seed can
// differ. "detcd-sim replay" runs a test in WebAssembly, where they cannot.
//
// These environment variables apply to all tests:
//
//	DETCDTEST_SEED      run only this seed, and print its whole timeline if it fails
//	DETCDTEST_SEEDS     run this many seeds, in place of Config.Seeds; from DETCDTEST_SEED, if set
//	DETCDTEST_FAULTS    inject only these of the seed's faults, as a failure report numbers them
//	DETCDTEST_SHRINK    real time to spend on dropping a failed seed's faults (default 30s; 0: none)
//	DETCDTEST_WATCHDOG  real time after which a stopped clock fails Run (default 10s; 0 disables)
//
// As in etcd, a leader change fails pending reads with "leader changed", and pending writes time
// out with an unknown outcome. A restarted member rejects older authentication tokens.
// [ServerErrors] adds other transient errors, such as "too many requests". An [Outage] lasts up to
// about 16 s. Outside [Cluster.InjectFaults], a packet takes 0.5 ms.
//
// Goroutines that outlive a test are tolerated, and -v lists them. Under "detcd-sim replay", Start
// uses virtual time too. Its builds are cached in detcd/replay under the user's cache directory.
//
// In a test binary, the package sets one private variable of clientv3 by go:linkname. Otherwise
// every watch would stop the clock.
//
// docs/detcdtest.md in the repository has a tutorial and the limits.
//
// Concurrency: any goroutine may call the methods. They report misuse by t.Fatal.
package detcdtest
