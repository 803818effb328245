package charthook

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"

	"go.etcd.io/etcd/client/pkg/v3/transport"
)

const serviceAccountDir = "/var/run/secrets/kubernetes.io/serviceaccount/"

// maxObjectBytes exceeds the largest object that the API server stores.
const maxObjectBytes = 8 << 20

var errNotFound = errors.New("not found")

// apiClient calls Kubernetes' core API in one namespace. client-go would double the binary's size.
type apiClient struct {
	http           *http.Client
	url, namespace string
	// token is called for each request, as the kubelet rotates it.
	token func() ([]byte, error)
}

// object is a Secret or a ConfigMap. An update fails if Metadata's resourceVersion is outdated.
type object[V []byte | string] struct {
	Metadata map[string]any `json:"metadata"`
	Type     string         `json:"type,omitempty"`
	Data     map[string]V   `json:"data"`
}

type (
	secret    = object[[]byte]
	configMap = object[string]
)

// inCluster returns a client with the pod's service account.
func inCluster() (*apiClient, error) {
	host := os.Getenv("KUBERNETES_SERVICE_HOST")
	if host == "" {
		return nil, errors.New("KUBERNETES_SERVICE_HOST is not set")
	}
	namespace, err := os.ReadFile(serviceAccountDir + "namespace")
	if err != nil {
		return nil, err
	}
	config, err := transport.TLSInfo{TrustedCAFile: serviceAccountDir + "ca.crt"}.ClientConfig()
	if err != nil {
		return nil, err
	}
	return &apiClient{
		http:      &http.Client{Transport: &http.Transport{TLSClientConfig: config}},
		url:       "https://" + net.JoinHostPort(host, os.Getenv("KUBERNETES_SERVICE_PORT")),
		namespace: string(namespace),
		token:     func() ([]byte, error) { return os.ReadFile(serviceAccountDir + "token") },
	}, nil
}

// call sends in to a path such as secrets/NAME, and decodes the response into out. Both may be nil.
func (c *apiClient) call(ctx context.Context, method, path string, in, out any) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("%s %s: %w", method, path, err)
		}
	}()
	token, err := c.token()
	if err != nil {
		return err
	}
	var body []byte
	if in != nil {
		if body, err = json.Marshal(in); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	url := c.url + "/api/v1/namespaces/" + c.namespace + "/" + path
	request, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+string(token))
	request.Header.Set("Content-Type", "application/json")
	response, err := c.http.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	decoder := json.NewDecoder(io.LimitReader(response.Body, maxObjectBytes))
	switch {
	case response.StatusCode == http.StatusNotFound:
		return errNotFound
	case response.StatusCode >= http.StatusMultipleChoices:
		var status struct{ Message string }
		_ = decoder.Decode(&status) // the HTTP status remains
		return fmt.Errorf("%s: %s", response.Status, status.Message)
	case out != nil:
		return decoder.Decode(out)
	}
	return nil
}

// get returns an object, or nil if there is none.
func get[T secret | configMap](ctx context.Context, c *apiClient, path string) (*T, error) {
	found := new(T)
	err := c.call(ctx, http.MethodGet, path, nil, found)
	if errors.Is(err, errNotFound) {
		return nil, nil
	}
	return found, err
}
