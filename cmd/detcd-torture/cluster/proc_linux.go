package cluster

import "github.com/prometheus/procfs"

func memoryOf(pid int) (current, peak int64) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return 0, 0 // it has exited
	}
	s, err := p.NewStatus()
	if err != nil {
		return 0, 0
	}
	return int64(s.RssAnon), int64(s.VmHWM) - int64(s.RssFile)
}
