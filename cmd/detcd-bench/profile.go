package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// profile saves a CPU profile of the leader for duration, in the first round and only with
// -profile. The returned channel receives the result.
func (c *cluster) profile(ctx context.Context, o options, label string, duration time.Duration, round int) <-chan error {
	done := make(chan error, 1)
	if o.profile == "" || round > 0 {
		done <- nil
		return done
	}
	name := c.name + "-" + strings.NewReplacer(" ", "-", "(", "", ")", "", ",", "", ":", "", "/", "-").Replace(label) + ".pprof"
	seconds := max(int(duration/time.Second), 1)
	url := fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%d", c.addrs[c.leader], seconds)
	go func() { done <- download(ctx, url, filepath.Join(o.profile, name)) }()
	return done
}

func download(ctx context.Context, url, path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", url, resp.Status)
	}
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	if _, err := io.Copy(file, resp.Body); err != nil {
		file.Close()
		return err
	}
	return file.Close()
}
