package main

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	etcdnamespace "go.etcd.io/etcd/client/v3/namespace"
	"go.etcd.io/etcd/server/v3/proxy/grpcproxy"
	"go.uber.org/zap"
)

// advertise registers this proxy under --resolver-prefix, if that is set. The result's MemberList
// has the registered proxies, or else this one. Clients that sync their endpoints thus keep using
// the proxies.
func advertise(o *options, members *clientv3.Client, log *zap.Logger) pb.ClusterServer {
	if o.namespace != "" { // forwarded calls use only the connection
		members.KV = etcdnamespace.NewKV(members.KV, o.namespace)
		members.Watcher = etcdnamespace.NewWatcher(members.Watcher, o.namespace)
	}
	if o.resolverPrefix != "" {
		grpcproxy.Register(log, members, o.resolverPrefix, o.advertised, o.resolverTTL)
	}
	proxies, _ := grpcproxy.NewClusterProxy(log, members, o.advertised, o.resolverPrefix)
	return proxies
}
