//go:build !wasm || detcd_replay

package detcdtest

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"
)

// Config configures [Run] and [Start]. The zero value is one run with three members.
type Config struct {
	// Seed is the first seed. The default is 1.
	Seed uint64
	// Seeds is the number of seeds that Run tries. The default is 1. Start ignores it.
	Seeds int
	// Members is the size of the cluster, from 1 to 9. The default is 3.
	Members int
	// Timeout is the virtual time after which Run fails a seed. The default is one hour.
	Timeout time.Duration
}

const (
	seedVariable     = "DETCDTEST_SEED"
	seedsVariable    = "DETCDTEST_SEEDS"
	watchdogVariable = "DETCDTEST_WATCHDOG"
)

// settings are a Config with its defaults and the environment applied.
type settings struct {
	Config
	watchdog time.Duration
	// rerun reports that the environment selects one seed.
	rerun bool
}

func (config Config) resolve(t testing.TB) settings {
	t.Helper()
	if config.Seeds < 0 || config.Timeout < 0 {
		t.Fatal("detcdtest: Config.Seeds and Config.Timeout must not be negative")
	}
	s := settings{watchdog: 10 * time.Second, Config: Config{
		Seed: cmp.Or(config.Seed, 1), Seeds: cmp.Or(config.Seeds, 1),
		Members: cmp.Or(config.Members, 3), Timeout: cmp.Or(config.Timeout, time.Hour),
	}}
	if err := s.readEnvironment(); err != nil {
		t.Fatal("detcdtest:", err)
	}
	return s
}

func (s *settings) readEnvironment() (err error) {
	if text := os.Getenv(seedsVariable); text != "" {
		s.Seeds, err = strconv.Atoi(text)
		if err != nil || s.Seeds < 1 {
			return fmt.Errorf("%s=%q: use a positive number", seedsVariable, text)
		}
	}
	if text := os.Getenv(seedVariable); text != "" {
		s.Seed, err = strconv.ParseUint(text, 10, 64)
		if err != nil {
			return fmt.Errorf("%s=%q: use the number of a seed", seedVariable, text)
		}
		if os.Getenv(seedsVariable) == "" { // both together select a range of seeds
			s.Seeds = 1
			s.rerun = true
		}
	}
	if text := os.Getenv(watchdogVariable); text != "" {
		s.watchdog, err = time.ParseDuration(text)
		if err != nil || s.watchdog < 0 {
			return fmt.Errorf("%s=%q: use a duration such as 30s, or 0", watchdogVariable, text)
		}
	}
	return nil
}
