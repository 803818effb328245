//go:build !unix

package cluster

import "os"

func pause(*os.Process, bool) {}
