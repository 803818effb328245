// Command threads calls Allow, and prints the timer slack of several threads in nanoseconds.
package main

import (
	"fmt"
	"runtime"
	"syscall"

	"github.com/detcd/detcd/cmd/detcd/timerslack"
)

func main() {
	timerslack.Allow()
	slacks := make(chan uintptr)
	for range 4 {
		go func() {
			runtime.LockOSThread() // the thread ends with the goroutine, so the next has another
			ns, _, _ := syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_GET_TIMERSLACK, 0, 0)
			slacks <- ns
		}()
		fmt.Println(<-slacks)
	}
}
