"""OpenStack's locks and groups, through etcd3gw: tooz-groups.py HOST PORT."""
import sys

import etcd3gw
from tooz import coordination

# Debian 12's tooz passes api_path to this function, which only the class accepts in its etcd3gw.
etcd3gw.client = etcd3gw.Etcd3Client

url = "etcd3+http://%s:%s?api_version=v3&timeout=600" % tuple(sys.argv[1:])
a, b = (coordination.get_coordinator(url, name) for name in (b"a", b"b"))
a.start()
b.start()

lock = a.get_lock(b"lock")
assert lock.acquire(blocking=False) and not b.get_lock(b"lock").acquire(blocking=False)
a.heartbeat()
assert lock.release()

a.create_group(b"group").get()
a.join_group(b"group").get()
b.join_group(b"group", b"old").get()
b.update_capabilities(b"group", b"new").get()
assert a.get_members(b"group").get() == {b"a", b"b"}
assert a.get_member_capabilities(b"group", b"b").get() == b"new"
for member in a, b:
    member.leave_group(b"group").get()
a.delete_group(b"group").get()
a.stop()
b.stop()
print("ok")
