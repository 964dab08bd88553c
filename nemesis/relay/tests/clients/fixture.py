"""Starts servers and relays, and holds the checks that all protocols share."""

import contextlib
import os
import subprocess
import tempfile
import threading
import time
import unittest
from collections.abc import Callable
from typing import Any


def wait_until(condition: Callable[[], object], errors: tuple[type[Exception], ...] = ()) -> None:
    deadline = time.monotonic() + 90
    while True:
        with contextlib.suppress(*errors):
            if condition():
                return
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.05)


class RelayTest(unittest.TestCase):
    protocol: str
    store_port: int
    errors: tuple[type[Exception], ...]

    @classmethod
    def folder(cls) -> str:
        folder = tempfile.TemporaryDirectory()
        cls.addClassCleanup(folder.cleanup)
        return folder.name

    @classmethod
    def start(cls, command: list[str], stop_signal: int = 9, **options: Any) -> subprocess.Popen[str]:
        quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        process = subprocess.Popen(command, text=True, **(quiet | options))
        cls.addClassCleanup(process.wait)
        cls.addClassCleanup(process.send_signal, stop_signal)
        return process

    def setUp(self) -> None:
        command = [os.environ["RELAY"], self.protocol, str(self.store_port)]
        self.relay = self.start(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=None)
        self.port = int(self.relay.stdout.readline())
        self.events: list[str] = []
        self.triggers: dict[str, Callable[[], str]] = {}
        threading.Thread(target=self.decide, daemon=True).start()

    def tearDown(self) -> None:
        self.assertEqual(list(self.triggers), [], set(self.events))
        self.assertEqual([event for event in self.events if event.startswith("unreadable")], [])

    def decide(self) -> None:
        for event in map(str.strip, self.relay.stdout):
            self.events.append(event)
            if not event.startswith("unreadable"):
                print(self.triggers.pop(event, lambda: "continue")(), file=self.relay.stdin, flush=True)

    def check_transparent(self, workload: Callable[[int], list[object]], points: set[str]) -> None:
        self.assertEqual(workload(self.port), workload(self.store_port))
        self.assertLessEqual(points, set(self.events))

    def check_decisions(
        self, name: str, write: Callable[[], object], count: Callable[[], int], error: str = ""
    ) -> None:
        """`write` adds one to `count`, which bypasses the relay, with the request `name`."""

        def check(side: str, decision: str) -> None:
            expected, at_point, raised = count() + (side == "after"), [], ""
            self.triggers[f"{side} {name}"] = lambda: at_point.append(count()) or decision
            try:
                write()
            except self.errors as exception:
                raised = repr(exception)
            time.sleep(0.05)
            self.assertEqual(at_point, [expected])
            self.assertEqual(count(), expected + ((side, decision) == ("before", "continue")))
            self.assertEqual(bool(raised), decision != "continue", raised)
            if error:
                self.assertEqual(
                    error in raised, decision == "fail" and (side == "before" or self.protocol == "s3"), raised
                )

        for side in ("before", "after"):
            for decision in ("continue", "fail", "close", "reset"):
                with self.subTest(f"{decision} {side} {name}"):
                    check(side, decision)

    def check_late_write(self, name: str, abandon_write: Callable[[], object], count: Callable[[], int]) -> None:
        initial, abandoned = count(), threading.Event()
        self.triggers[f"before {name}"] = lambda: abandoned.wait() and "continue"
        with contextlib.suppress(*self.errors):
            abandon_write()
        wait_until(lambda: not self.triggers)
        time.sleep(0.1)
        self.assertEqual(count(), initial)
        abandoned.set()
        wait_until(lambda: count() == initial + 1)
