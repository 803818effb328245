// Command h2spectest runs all cases of h2spec (github.com/summerwind/h2spec) against a port on
// 127.0.0.1, optionally with -tls. It is a separate module, as nothing else needs h2spec. A test of
// package apiserver runs it.
package main

import (
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/summerwind/h2spec/config"
	"github.com/summerwind/h2spec/generic"
	"github.com/summerwind/h2spec/hpack"
	"github.com/summerwind/h2spec/http2"
	"github.com/summerwind/h2spec/reporter"
	"github.com/summerwind/h2spec/spec"
)

func main() {
	port, err := strconv.Atoi(os.Args[len(os.Args)-1])
	if err != nil {
		fmt.Fprintln(os.Stderr, "usage: h2spectest [-tls] PORT")
		os.Exit(2)
	}
	c := &config.Config{
		Host: "127.0.0.1", Port: port, Path: "/", Timeout: 30 * time.Second, MaxHeaderLen: 4000, Strict: true,
		TLS: os.Args[1] == "-tls", Insecure: true,
	}
	groups := []*spec.TestGroup{generic.Spec(), http2.Spec(), hpack.Spec()}
	passed, skipped, failed := 0, 0, 0
	for _, g := range groups {
		g.Test(c)
		passed += g.PassedCount
		skipped += g.SkippedCount
		failed += g.FailedCount
	}
	reporter.FailedTests(groups)
	fmt.Printf("\n%d passed, %d skipped, %d failed\n", passed, skipped, failed)
	if skipped+failed > 0 {
		os.Exit(1)
	}
}
