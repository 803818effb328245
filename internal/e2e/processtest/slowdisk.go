package processtest

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"
)

// SlowDisk delays every fsync of the running member until restore is called. It attaches strace,
// which works on any server and needs no special file system. It fails without strace, or without
// the permission to trace.
func (m *Member) SlowDisk(delay time.Duration) (restore func(), _ error) {
	if !m.IsRunning() {
		return nil, errors.New("the member is not running")
	}
	const syncs = "fsync,fdatasync"
	cmd := exec.Command("strace", "-f", "-o", os.DevNull, "-e", "trace="+syncs,
		"-e", fmt.Sprintf("inject=%s:delay_enter=%d", syncs, delay.Microseconds()),
		"-p", strconv.Itoa(m.Process().Pid))
	stderr, err := cmd.StderrPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	output := bufio.NewReader(stderr)
	first, _ := output.ReadString('\n') // after an error it lacks " attached"
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = io.Copy(io.Discard, output) // strace reports each new thread
		_ = cmd.Wait()                     // fails, as strace is killed
	}()
	restore = func() {
		_ = cmd.Process.Kill() // the kernel then resumes the member
		<-done
	}
	if !strings.Contains(first, " attached") {
		restore()
		return nil, fmt.Errorf("strace did not attach: %s", strings.TrimSpace(first))
	}
	return restore, nil
}
