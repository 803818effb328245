package kubetest

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// Object has the Kubernetes object fields that tests use.
type Object struct {
	Metadata Metadata
	Spec     struct {
		Replicas  int
		ClusterIP string
	}
	Status struct {
		Phase              string
		Replicas           int
		ObservedGeneration int
	}
}

// Metadata is the metadata of an object or a list.
type Metadata struct {
	Name, UID, ResourceVersion string
	Generation                 int
	OwnerReferences            []struct{ UID string }
}

// List is the objects of one kind, as of Metadata.ResourceVersion.
type List struct {
	Metadata Metadata
	Items    []Object
}

// ErrNotFound is wrapped by Try's error if the object does not exist.
var ErrNotFound = errors.New("not found")

// Try sends a request with a JSON body, and decodes the result into response, unless that is nil.
// The body of a PATCH is a merge patch.
func (c *Cluster) Try(method, path, body string, response any) error {
	stream, err := c.open(method, path, body)
	if err != nil {
		return err
	}
	defer stream.Close()
	if response == nil {
		return nil
	}
	return json.NewDecoder(stream).Decode(response)
}

// Do is like Try, but the request must succeed and return an object.
func (c *Cluster) Do(method, path, body string) (response Object) {
	c.t.Helper()
	c.must(c.Try(method, path, body, &response))
	return response
}

// List returns the objects at a path.
func (c *Cluster) List(path string) (list List) {
	c.t.Helper()
	c.must(c.Try("GET", path, "", &list))
	return list
}

// Watch returns the objects of the first count events after a resource version. It returns fewer
// after a timeout.
func (c *Cluster) Watch(path, after string, count int) (objects []Object) {
	c.t.Helper()
	stream, err := c.open("GET", path+"?watch=true&timeoutSeconds=30&resourceVersion="+after, "")
	c.must(err)
	defer stream.Close()
	for events := json.NewDecoder(stream); len(objects) < count && events.More(); {
		var event struct{ Object Object }
		c.must(events.Decode(&event))
		objects = append(objects, event.Object)
	}
	return objects
}

// Event is a watch event.
type Event struct {
	Type   string
	Object Object
}

// Watching opens a watch that lasts until the test ends and never reconnects. next returns its next
// event, and fails the test if the watch has ended or times out.
func (c *Cluster) Watching(path, after string) (next func() Event) {
	c.t.Helper()
	stream, err := c.openWithTimeout(0, "GET", path+"?watch=true&resourceVersion="+after, "")
	c.must(err)
	c.t.Cleanup(func() { stream.Close() })
	// The API server ends a watch that is not read.
	events, watchErr := make(chan Event, 1<<16), error(nil)
	go func() {
		defer close(events)
		for decoder := json.NewDecoder(stream); len(events) < cap(events); {
			var event Event
			if watchErr = decoder.Decode(&event); watchErr != nil {
				return
			}
			events <- event
		}
	}()
	return func() (event Event) {
		c.t.Helper()
		open := false
		select {
		case event, open = <-events:
		case <-time.After(suite.Timeout()):
			c.t.Fatalf("the watch of %s has no event within %v", path, suite.Timeout())
		}
		if !open {
			c.t.Fatalf("the watch of %s has ended: %v", path, watchErr)
		}
		return event
	}
}

// Metric returns the sum of all series of a labeled API server metric.
func (c *Cluster) Metric(name string) (sum float64) {
	c.t.Helper()
	stream, err := c.open("GET", "/metrics", "")
	c.must(err)
	defer stream.Close()
	text, err := io.ReadAll(stream)
	c.must(err)
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, name+"{") {
			n, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndex(line, " "):]), 64)
			c.must(err)
			sum += n
		}
	}
	return sum
}

// open returns the body of a successful response. Each request has its own connection, so none
// outlives its API server.
func (c *Cluster) open(method, path, body string) (io.ReadCloser, error) {
	return c.openWithTimeout(suite.Timeout(), method, path, body)
}

// openWithTimeout is like open. A timeout of 0 means none.
func (c *Cluster) openWithTimeout(timeout time.Duration, method, path, body string) (io.ReadCloser, error) {
	caPEM, err := os.ReadFile(c.path(certFile))
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(caPEM)
	client := http.Client{Timeout: timeout, Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true,
	}}
	request, err := http.NewRequest(method, "https://"+c.address+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+c.token)
	request.Header.Set("Content-Type", "application/json")
	if method == "PATCH" {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode < 300 {
		return response.Body, nil
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusNotFound {
		return nil, fmt.Errorf("%s %s: %w", method, path, ErrNotFound)
	}
	text, _ := io.ReadAll(response.Body) // it only adds to the status
	return nil, fmt.Errorf("%s %s: %s: %s", method, path, response.Status, text)
}
