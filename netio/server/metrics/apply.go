package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// applying measures how long committed entries take to be applied and published. Its methods are called by the one who takes the member's turns.
type applying struct {
	slowFrom    time.Duration // an apply that takes longer is counted in slow
	entry, turn time.Time     // when the present entry began, and when the first entry of this turn did; zero: there is none
	// took is how long an entry took to be applied. published is the time from a turn's first committed entry until all of its entries were
	// published and answered.
	took, published prometheus.Observer
	slow            prometheus.Counter
}

func newApplying(with promauto.Factory, slowFrom time.Duration) *applying {
	took := doubling("etcd_server_apply_duration_seconds", "The latency distributions of applying an entry.", 0.0001, 20)
	return &applying{
		slowFrom: slowFrom,
		took:     with.NewHistogramVec(took, []string{"version", "op", "success"}).WithLabelValues("v3", "Batch", "true"),
		published: with.NewHistogram(doubling("etcd_disk_backend_commit_duration_seconds",
			"The latency distributions of making committed entries visible.", 0.001, 14)),
		slow: with.NewCounter(prometheus.CounterOpts{Name: "etcd_server_slow_apply_total",
			Help: "The total number of slow apply requests (likely overloaded from slow disk)."}),
	}
}

func (a *applying) begin() {
	a.entry = time.Now()
	if a.turn.IsZero() {
		a.turn = a.entry
	}
}

// end says how long the entry took, and whether that is slow.
func (a *applying) end() (took time.Duration, slow bool) {
	took = time.Since(a.entry)
	a.took.Observe(took.Seconds())
	if slow = took > a.slowFrom; slow {
		a.slow.Inc()
	}
	return took, slow
}

func (a *applying) turnEnded() {
	if !a.turn.IsZero() {
		a.published.Observe(time.Since(a.turn).Seconds())
		a.turn = time.Time{}
	}
}
