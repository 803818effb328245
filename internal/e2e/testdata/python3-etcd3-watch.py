"""Watches a key as alice with python3-etcd3, and prints what its program sees.

Usage: python3-etcd3-watch.py HOST PORT CA KEY
"""
import sys

import etcd3
import grpc

host, port, ca, key = sys.argv[1:]
client = etcd3.client(host, int(port), ca_cert=ca, user="alice", password="alice-word")
try:
    events, _ = client.watch(key)
    print("watching", flush=True)
    for event in events:
        print("event", event.value.decode(), flush=True)
except (etcd3.Etcd3Exception, grpc.RpcError):
    print("error", flush=True)
