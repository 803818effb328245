package backup

import (
	"iter"
	"strings"
	"time"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// A task is a part of continuous backup that can fail independently of the others.
type task int

const (
	taskSurvey task = iota
	taskLog
	taskFullBackup
	taskEtcd
	taskPrune
	// TaskIntact is the check that no uploaded object is missing. It indexes BackupStatus.Failing.
	TaskIntact
	taskCount
)

// tasks has the metric label of each task, and the words that follow "can't" in its problem.
var tasks = [taskCount]struct{ cause, action string }{
	taskSurvey:     {"list", "list the backups"},
	taskLog:        {"log", "upload the log"},
	taskFullBackup: {"full_backup", "upload a full backup"},
	taskEtcd:       {"etcd_snapshot", "upload the snapshot file for etcdutl"},
	taskPrune:      {"prune", "prune old backups"},
	TaskIntact:     {"objects_missing", "find all uploaded backups"},
}

// Causes yields every possible cause of a Problem as a metric label, and whether it applies now.
func (b Status) Causes() iter.Seq2[string, bool] {
	return func(yield func(string, bool) bool) {
		for t, failing := range b.Failing {
			if !yield(tasks[t].cause, failing) {
				return
			}
		}
	}
}

// taskFailures has the last error of each task, and the number of its consecutive failures.
type taskFailures struct {
	problems [taskCount]string
	streak   [taskCount]int
}

// report records the result of a task. It logs the first failure, and the recovery.
func (f *taskFailures) report(env *core.Env, t task, err error) {
	if err == nil {
		if f.streak[t] > 0 {
			env.Log(port.Info, "the backup bucket is accessible again", "task", tasks[t].action)
		}
		f.problems[t] = ""
		f.streak[t] = 0
		return
	}
	if f.streak[t] == 0 {
		env.Log(port.Warn, "backups fail and will be retried; writes are not affected",
			"task", tasks[t].action, "error", err)
	}
	f.problems[t] = "can't " + tasks[t].action + ": " + err.Error()
	f.streak[t]++
}

// backoff returns the delay after a failure. It starts short, so that one error raises no alert.
func (f *taskFailures) backoff(t task, first, limit time.Duration) time.Duration {
	delay := first
	for i := 1; i < f.streak[t] && delay < limit; i++ {
		delay = min(2*delay, limit)
	}
	return delay
}

// fillStatus fills in the failures of a status.
func (f *taskFailures) fillStatus(b *Status) {
	var problems []string
	for t, problem := range f.problems {
		if problem != "" {
			b.Failing[t] = true
			problems = append(problems, problem)
		}
	}
	b.Problem = strings.Join(problems, "; ")
}
