package main

import (
	"errors"
	"slices"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/netio/config"
)

// usesDiscovery reports whether the initial members come from discovery, rather than defaulting to
// this member alone. etcd checks the same flags.
func (o options) usesDiscovery() bool {
	return o.getString("discovery-srv") != "" || o.getString("discovery-srv-name") != "" || len(o.getList("discovery-endpoints")) > 0
}

func (o options) discoveryConfig() config.Discovery {
	user, password := o.getString("discovery-user"), o.getString("discovery-password")
	if password == "" {
		user, password, _ = strings.Cut(user, ":")
	}
	endpoints := o.getList("discovery-endpoints")
	slices.Sort(endpoints)
	return config.Discovery{
		Domain:  o.getString("discovery-srv"),
		Service: o.getString("discovery-srv-name"),
		Registry: config.Registry{
			Token: o.getString("discovery-token"),
			ConfigSpec: clientv3.ConfigSpec{
				Endpoints:        slices.Compact(endpoints),
				DialTimeout:      o.getDuration("discovery-dial-timeout"),
				RequestTimeout:   o.getDuration("discovery-request-timeout"),
				KeepAliveTime:    o.getDuration("discovery-keepalive-time"),
				KeepAliveTimeout: o.getDuration("discovery-keepalive-timeout"),
				Secure: &clientv3.SecureConfig{
					Cert: o.getString("discovery-cert"), Key: o.getString("discovery-key"), Cacert: o.getString("discovery-cacert"),
					InsecureTransport: o.getBool("discovery-insecure-transport"), InsecureSkipVerify: o.getBool("discovery-insecure-skip-tls-verify"),
				},
				Auth: &clientv3.AuthConfig{Username: user, Password: password},
			},
		},
	}
}

// validateDiscovery allows only one way to find the initial members.
func (o options) validateDiscovery() error {
	methods := 0
	hasEndpoints := len(o.getList("discovery-endpoints")) > 0
	for _, isSet := range []bool{o.getString("initial-cluster") != "", o.getString("discovery-srv") != "", hasEndpoints} {
		if isSet {
			methods++
		}
	}
	switch {
	case methods > 1:
		return errors.New(`multiple discovery or bootstrap flags are set. Choose one of "initial-cluster", "discovery-endpoints" or "discovery-srv"`)
	case (o.getString("discovery-token") != "") != hasEndpoints:
		return errors.New("both --discovery-token and --discovery-endpoints must be set")
	case o.getString("discovery-fallback") == "proxy":
		return errors.New(`v2 proxy is deprecated, and --discovery-fallback can't be configured as "proxy"`)
	}
	return nil
}
