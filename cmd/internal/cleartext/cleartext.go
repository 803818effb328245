// Package cleartext stops etcd's client from dropping TLS. That client ignores its TLS settings for
// an http:// endpoint, and connects to all endpoints of a list as it does to the first.
//
// Concurrency: it has no state.
package cleartext

import (
	"context"
	"fmt"
	"slices"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

// Forbid refuses a configuration with an endpoint that does not use TLS. Its clients also refuse
// such endpoints that they find later, as in a member list.
func Forbid(config *clientv3.Config) error {
	for _, endpoint := range config.Endpoints {
		if !Encrypts(config, endpoint) {
			return fmt.Errorf("TLS is required, but the endpoint %s does not use it: give an "+
				"https:// URL", endpoint)
		}
	}
	config.DialOptions = append(config.DialOptions, grpc.WithPerRPCCredentials(requireTLS{}))
	return nil
}

// CheckList refuses a list whose first endpoint would turn off TLS for a later one.
func CheckList(config *clientv3.Config) error {
	i := slices.IndexFunc(config.Endpoints, func(e string) bool { return Encrypts(config, e) })
	if i > 0 {
		return fmt.Errorf("%s would be used without TLS, as %s is: list only endpoints with TLS, "+
			"or only those without", config.Endpoints[i], config.Endpoints[0])
	}
	return nil
}

// Encrypts reports whether a client with only this endpoint uses TLS.
func Encrypts(config *clientv3.Config, endpoint string) bool {
	endpoint = strings.ToLower(endpoint)
	if strings.HasPrefix(endpoint, "https://") || strings.HasPrefix(endpoint, "unixs:") {
		return true
	}
	return config.TLS != nil && !strings.HasPrefix(endpoint, "http://")
}

// requireTLS adds nothing to a call, but makes gRPC refuse a connection without TLS.
type requireTLS struct{}

func (requireTLS) RequireTransportSecurity() bool { return true }

func (requireTLS) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return nil, nil
}
