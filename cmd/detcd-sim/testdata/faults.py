"""Uses python3-etcd3 until it has met a lost response and a compacted watch.

Usage: faults.py HOST:PORT
"""

import itertools
import queue
import sys
import time

import etcd3

host, port = sys.argv[1].split(":")


def connect():
    return etcd3.client(host=host, port=int(port), timeout=10)


def read(key):
    """Reads a key, and retries if that call meets a broken connection too."""
    while True:
        try:
            return connect().get(key)[0]
        except etcd3.exceptions.ConnectionFailedError:
            time.sleep(0.1)


def meet_lost_response():
    client = connect()
    for n in itertools.count():
        key = f"/jobs/{n}"
        try:
            client.put(key, "run")
        except etcd3.exceptions.ConnectionFailedError:
            client = connect()
            if read(key) == b"run":
                print(f"lost response: the put of {key} failed, and took effect")
                return
        time.sleep(0.1)


def meet_compacted_watch(revision):
    """Resumes a watch, as a program does after it has lost its connection."""
    while True:
        responses = queue.Queue()
        client = connect()
        try:
            client.add_watch_callback("/settings", responses.put, start_revision=revision)
            raise responses.get()  # nothing writes the key, so this is an error
        except etcd3.exceptions.RevisionCompactedError as error:
            print(f"compacted watch: revision {revision} is before {error.compacted_revision}")
            return
        except Exception as error:
            print("the watch failed, and resumes:", type(error).__name__)
            time.sleep(0.1)


start = connect().get_response("/settings").header.revision + 1
meet_lost_response()
meet_compacted_watch(start)
