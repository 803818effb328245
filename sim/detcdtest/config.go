//go:build !wasm || detcd_replay

package detcdtest

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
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
	faultsVariable   = "DETCDTEST_FAULTS"
	shrinkVariable   = "DETCDTEST_SHRINK"
	watchdogVariable = "DETCDTEST_WATCHDOG"
)

// settings are a Config with its defaults and the environment applied.
type settings struct {
	Config
	watchdog, shrinkTime time.Duration
	// faults, unless nil, are the numbers of the only seeded faults to inject.
	faults []int
	// rerun reports that the environment selects one seed.
	rerun bool
}

func (config Config) resolve(t testing.TB) settings {
	t.Helper()
	if config.Seeds < 0 || config.Timeout < 0 {
		t.Fatal("detcdtest: Config.Seeds and Config.Timeout must not be negative")
	}
	s := settings{watchdog: 10 * time.Second, shrinkTime: 30 * time.Second, Config: Config{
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
	if text := os.Getenv(faultsVariable); text != "" {
		s.faults, err = parseFaults(text)
		if err != nil || os.Getenv(seedVariable) == "" {
			return fmt.Errorf("%s=%q: copy it from a failure report, together with %s",
				faultsVariable, text, seedVariable)
		}
	}
	return errors.Join(readDuration(watchdogVariable, &s.watchdog),
		readDuration(shrinkVariable, &s.shrinkTime))
}

func readDuration(variable string, to *time.Duration) (err error) {
	if text := os.Getenv(variable); text != "" {
		*to, err = time.ParseDuration(text)
		if err != nil || *to < 0 {
			return fmt.Errorf("%s=%q: use a duration such as 30s, or 0", variable, text)
		}
	}
	return nil
}

// formatFaults returns a value of faultsVariable. No fault has the number 0.
func formatFaults(faults []int) string {
	var numbers []string
	for _, n := range faults {
		numbers = append(numbers, strconv.Itoa(n))
	}
	return cmp.Or(strings.Join(numbers, ","), "0")
}

func parseFaults(text string) (faults []int, err error) {
	for number := range strings.SplitSeq(text, ",") {
		n, err := strconv.ParseUint(number, 10, 31)
		if err != nil {
			return nil, err
		}
		faults = append(faults, int(n))
	}
	return faults, nil
}
