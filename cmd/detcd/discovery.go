package main

import (
	"errors"
	"slices"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/server"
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

// validateDiscovery refuses an --initial-cluster that discovery would replace.
func (o options) validateDiscovery() error {
	discovers := o.getString("discovery-srv") != "" || len(o.getList("discovery-endpoints")) > 0
	switch {
	case discovers && o.getString("initial-cluster") != "":
		return server.ErrBootstrapConflict
	case o.getString("discovery-fallback") == "proxy":
		return errors.New(`v2 proxy is deprecated, and --discovery-fallback can't be configured as "proxy"`)
	}
	return nil
}
