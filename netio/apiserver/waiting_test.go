package apiserver

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/netio/apiserver/apitest"
	noderequest "github.com/detcd/detcd/node/request"
)

func TestWaiting_TellsWhoWaitsForItsTurn(t *testing.T) {
	d, address, leave := openedLong(t)
	defer leave()
	c, ctx := apitest.Dial(t, address), apitest.TimeoutContext(t)
	go func() { _, _ = c.Get(ctx, "k", clientv3.WithPrefix()) }()
	var all []noderequest.Waiting
	apitest.Until(t, ctx, "somebody is said to wait", func() bool {
		all = d.waiting()
		return len(all) > 0
	})
	if w := all[0]; len(all) != 1 || w.Client != here || w.For != causePermit || w.Requests != 1 || w.Oldest < minReportedWait || w.Oldest > time.Minute {
		t.Errorf("%+v", all)
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(waitMetrics{d})
	metrics, err := registry.Gather()
	if text := fmt.Sprint(metrics); err != nil || len(metrics) != 2 || strings.Contains(text, here) {
		t.Errorf("want two metrics that name no client, got %s and error %v", text, err)
	}
}
