// Command testreport ends `make test`. It reads files of `go test -json` events, and prints the
// reason for each skip, and the numbers of passed, failed and skipped tests.
//
//	testreport [-strict] [-list FILE] EVENTS.json…
package main

import (
	"flag"
	"fmt"
	"os"
)

func main() {
	strict := flag.Bool("strict", false, "fail if a test is skipped for what the machine lacks")
	list := flag.String("list", "", "write each test's result and duration to this `file`")
	flag.Parse()
	if err := run(flag.Args(), *strict, *list); err != nil {
		fmt.Fprintln(os.Stderr, "testreport:", err)
		os.Exit(1)
	}
}

func run(files []string, strict bool, list string) error {
	all := results{}
	for _, name := range files {
		events, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		if err := all.add(events); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	if list != "" {
		if err := os.WriteFile(list, all.list(), 0o644); err != nil {
			return err
		}
	}
	lacking := all.print(os.Stdout)
	if strict && lacking > 0 {
		return fmt.Errorf("CI must run the %d tests that need more than this machine has", lacking)
	}
	return nil
}
