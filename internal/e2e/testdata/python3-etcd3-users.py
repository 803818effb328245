"""What programs do with python3-etcd3 as a user: python3-etcd3-users.py HOST PORT AUTHORITY. alice, whose password is "word", may use what begins with app/."""
import queue
import sys

import etcd3
import grpc

PATIENCE = 30  # seconds for what a healthy server does at once


def connect(**login):
    return etcd3.client(host=sys.argv[1], port=int(sys.argv[2]), ca_cert=sys.argv[3], timeout=PATIENCE, **login)


def refused(call, want):
    try:
        call()
    except grpc.RpcError as e:
        assert want in e.details(), "got %r, want %r" % (e.details(), want)
    else:
        raise AssertionError("it was allowed; want %r" % want)


def same(got, want):
    assert got == want, "got %r, want %r" % (got, want)


refused(lambda: connect(user="alice", password="wrong"), "authentication failed")
refused(lambda: connect().get("app/a"), "user name is empty")

alice = connect(user="alice", password="word")
seen = queue.Queue()
watch = alice.add_watch_prefix_callback("app/", seen.put)
lease = alice.lease(60)
alice.put("app/a", "1", lease=lease)
same(alice.get("app/a")[0], b"1")
same([event.value for event in seen.get(timeout=PATIENCE).events], [b"1"])
alice.cancel_watch(watch)
same(alice.transaction(compare=[alice.transactions.value("app/a") == "1"], success=[alice.transactions.put("app/a", "2", lease)], failure=[])[0], True)
lease.revoke()
same(alice.get("app/a"), (None, None))

refused(lambda: alice.put("other", "1"), "permission denied")
refused(lambda: list(alice.get_all()), "permission denied")
refused(lambda: alice.transaction(compare=[], success=[alice.transactions.put("other", "1")], failure=[]), "permission denied")
print("ok")
