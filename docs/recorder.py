"""Records the operations of five client threads as a history for `perjury check`."""

import itertools
import json
import random
import threading
import time

store, lock = {}, threading.Lock()
indexes, processes, began = itertools.count(), itertools.count(), time.monotonic_ns()


def request(f, key, value):  # replace this dictionary with your client
    if f == "write":
        store[key] = value
    return store.get(key)


def record(process, type, f, key, value):
    with lock:  # one lock gives all events a total order
        index = next(indexes)
        event = {"perjury": 1} if index == 0 else {}
        event |= {"index": index, "time": time.monotonic_ns() - began, "process": process}
        print(json.dumps(event | {"type": type, "f": f, "key": key, "value": value}), flush=True)


def client():
    process = next(processes)
    for _ in range(200):
        f, key = random.choice(["read", "write"]), random.choice("xy")
        value = random.getrandbits(40) if f == "write" else None
        record(process, "invoke", f, key, value)
        try:
            record(process, "ok", f, key, request(f, key, value))
        except OSError:  # indeterminate: continue as a new process
            record(process, "info", f, key, None)
            process = next(processes)


for thread in [threading.Thread(target=client) for _ in range(5)]:
    thread.start()
