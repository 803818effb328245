// Package charthook implements the jobs of the Helm chart in deploy/helm/detcd. Templates cannot
// do this work, as `helm template` and Argo CD render them without a cluster.
//
//	PrepareMembers     before an upgrade: refuses one that would lose quorum, and scales
//	IssueCertificates  before an upgrade, and monthly: keeps the Secrets complete and valid
//	MarkBootstrapped   after an upgrade: forbids a second bootstrap
//
// Each job derives its steps from the current state, so repeating an interrupted one completes it.
// The jobs and the chart share the names of objects and keys, and are released together.
//
// Concurrency: a Release runs one job at a time.
package charthook

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"
)

// The keys of the release's ConfigMap.
const (
	keyReplicas    = "replicas"
	keyTLS         = "tls"
	keyPodTemplate = "pod-template"
	keyRecovery    = "recovery"
	keyState       = "initial-cluster-state"
)

const requestTimeout = 10 * time.Second

// Release is one installation of the chart.
type Release struct {
	name string
	api  *apiClient
	log  io.Writer
	// isReady reports whether a member's pod passes its readiness probe now.
	isReady func(ctx context.Context, pod int) bool
	// A step is retried after interval, for as long as patience.
	interval, patience time.Duration
}

// Open returns the release with this name in the namespace of the calling pod.
func Open(name string, log io.Writer) (*Release, error) {
	api, err := inCluster()
	if err != nil {
		return nil, fmt.Errorf("this command runs only in the Helm chart's jobs: %w", err)
	}
	r := &Release{name: name, api: api, log: log, interval: time.Second, patience: 30 * time.Second}
	r.isReady = r.probe
	return r, nil
}

func (r *Release) pod(i int) string { return fmt.Sprintf("%s-%d", r.name, i) }

func (r *Release) url(scheme string, pod, port int) string {
	return fmt.Sprintf("%s://%s.%s.%s.svc:%d", scheme, r.pod(pod), r.name, r.api.namespace, port)
}

func (r *Release) logf(format string, args ...any) { fmt.Fprintf(r.log, format+"\n", args...) }

// probe asks the member itself, as its pod's status lags. That port needs no credentials.
func (r *Release) probe(ctx context.Context, pod int) bool {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}} // without a proxy
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, "GET", r.url("http", pod, 2381)+"/readyz", nil)
	if err != nil {
		return false
	}
	response, err := client.Do(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK
}

// readiness returns isReady for the first n pods.
func (r *Release) readiness(ctx context.Context, n int) []bool {
	ready := make([]bool, n)
	var probes sync.WaitGroup
	for i := range ready {
		probes.Go(func() { ready[i] = r.isReady(ctx, i) })
	}
	probes.Wait()
	return ready
}

// retry repeats try until it succeeds or patience has passed, and returns its last error.
func (r *Release) retry(ctx context.Context, try func() error) error {
	deadline := time.Now().Add(r.patience)
	for {
		err := try()
		if err == nil || time.Now().After(deadline) || !r.pause(ctx) {
			return err
		}
	}
}

// pause waits for an interval. It returns false if ctx is done first.
func (r *Release) pause(ctx context.Context) bool {
	select {
	case <-time.After(r.interval):
		return true
	case <-ctx.Done():
		return false
	}
}
