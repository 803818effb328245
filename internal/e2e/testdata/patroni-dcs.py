"""Two Patroni nodes elect a leader and hand over: patroni-dcs.py HOST PORT [USER PASSWORD]."""
import sys
import time

from patroni.dcs.etcd3 import Etcd3

host, port, *login = sys.argv[1:]


def node(name):
    config = dict(host=f"{host}:{port}", namespace="/service/", scope="db", name=name,
                  ttl=600, loop_wait=0, retry_timeout=60)
    if login:  # without use_proxies it lists the members before its login, which etcd 3.7 refuses
        config.update(username=login[0], password=login[1], use_proxies=True)
    return Etcd3(config)


def sees(dcs, condition):
    """Waits until the node's watch has updated its cache. The caller limits the time."""
    while not condition(dcs.get_cluster(True)):
        time.sleep(0.01)


a, b = node("a"), node("b")
assert a.initialize(sysid="1") and not b.initialize(sysid="2")
assert a.set_config_value('{"ttl": 600}')
for dcs in a, b:
    assert dcs.touch_member({"state": "running"})
assert a.attempt_to_acquire_leader() and not b.attempt_to_acquire_leader()
sees(a, lambda c: c.leader)
assert a.update_leader(100)
assert a.write_sync_state("a", ["b"]) and a.set_history_value("[]") and b.manual_failover("a", "b")
sees(b, lambda c: c.leader and c.leader.name == "a" and len(c.members) == 2 and c.failover)
sees(a, lambda c: c.sync.index)
assert a.delete_sync_state(a.cluster.sync.index)
assert a.delete_leader()
sees(b, lambda c: not c.leader)
assert b.attempt_to_acquire_leader()
sees(a, lambda c: c.leader and c.leader.name == "b")
assert b.delete_cluster()
print("ok")
