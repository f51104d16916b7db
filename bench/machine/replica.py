"""The calls of replica.ts on PySyncObj. It speaks Node's IPC protocol, which is one JSON value a line."""

import json
import os
import threading
import time

from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf, replicated


class Stock(SyncObj):
    def __init__(self, address, others, conf):
        super().__init__(address, others, conf)
        self.items = {}

    @replicated
    def grow(self, count):
        for id in range(len(self.items), len(self.items) + count):
            self.items[id] = {"name": f"item {id}", "count": 0}

    @replicated
    def add(self, id, count):
        self.items[id]["count"] += count
        return self.items[id]["count"]


class Calls:
    id = 0

    def open(self, _kind, place):
        folder, port = place["dataDir"], place["port"]
        os.makedirs(folder)
        conf = SyncObjConf(journalFile=f"{folder}/journal", fullDumpFile=f"{folder}/dump")
        others = [f"127.0.0.1:{each}" for each in place["ports"] if each != port]
        self.stock = Stock(f"127.0.0.1:{port}", others, conf)

    def isLeader(self):
        return self.stock.getStatus()["state"] == 2

    def fill(self, records):
        self.stock.grow(records - len(self.stock.items), sync=True)

    def load(self, records, callers, duration_ms):
        """A caller is a chain of callbacks, which costs less than a thread."""
        end = time.monotonic() + duration_ms / 1000
        finished = threading.Semaphore(0)
        errors = []

        def propose():
            self.id = (self.id + 7919) % records
            self.stock.add(self.id, 1, callback=on_result)

        def on_result(_result, error):
            errors.append(error)
            if time.monotonic() < end:
                propose()
            else:
                finished.release()

        for _ in range(callers):
            propose()
        for _ in range(callers):
            finished.acquire()
        return errors.count(FAIL_REASON.SUCCESS)

    def cpuUs(self):
        """Includes the child processes that write snapshots."""
        times = os.times()
        return (time.process_time() + times.children_user + times.children_system) * 1e6


calls = Calls()
channel = int(os.environ["NODE_CHANNEL_FD"])
os.set_blocking(channel, True)
for line in os.fdopen(channel):
    number, name, args = json.loads(line)
    os.write(channel, json.dumps({"id": number, "result": getattr(calls, name)(*args)}).encode() + b"\n")
