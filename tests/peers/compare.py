#!/usr/bin/env python3
"""Compares our log with other systems. They take turns on one disk, and the others are stopped
meanwhile.

compare.py BIN [SECONDS [ROUNDS]]: the programs are in BIN, and the logs are written to BENCH_DIR.
`scripts/bench-peers` builds the programs.
"""

import os
import signal
import statistics
import subprocess
import sys
import tempfile
import time

BIN = sys.argv[1]
SECONDS = float(sys.argv[2]) if len(sys.argv) > 2 else 5
ROUNDS = int(sys.argv[3]) if len(sys.argv) > 3 else 5
OURS = "Strongroom"


def appending(place, writers):
    """The command of each side. "Tuned" closes a batch when it has an entry of every writer."""
    tuned = [f"{BIN}/tessera", "-batch", str(writers), "-age", "5ms"]
    return {
        OURS: [f"{BIN}/turns", f"{place}/ours.db"],
        "bare SQLite, full batches": [f"{BIN}/bare", f"{place}/bare.db"],
        "UmaDB": [f"{BIN}/strongroom-benches-umadb", f"{place}/uma.db"],
        "UmaDB, pipelined": [f"{BIN}/strongroom-benches-umadb", f"{place}/piped.db", "pipelined"],
        "Tessera, integrated": [f"{BIN}/tessera", f"{place}/tessera"],
        "Tessera tuned, integrated": [*tuned, f"{place}/tuned"],
        "Tessera tuned, published": [*tuned, "-checkpoint", "100ms", "-published", f"{place}/public"],
    }


def proving(place):
    return {
        OURS: ([f"{BIN}/turns", f"{place}/ours.db"], ["prove", "read"]),
        "Tessera": (
            [f"{BIN}/tessera", "-batch", "2048", "-checkpoint", "1s", f"{place}/tessera"],
            ["prove", "prove-cached", "read"],
        ),
        "UmaDB": ([f"{BIN}/strongroom-benches-umadb", f"{place}/uma.db"], ["read"]),
    }


class Side:
    def __init__(self, command):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        self.process = subprocess.Popen(command, text=True, **pipes)
        self.rates, self.taken = [], []

    def turn(self, line, keep=True):
        os.sync()
        self.process.send_signal(signal.SIGCONT)
        print(line, file=self.process.stdin, flush=True)
        # UmaDB says more than it is asked.
        response = next(line for line in self.process.stdout if line[0].isdigit())
        self.process.send_signal(signal.SIGSTOP)
        count, spent, *taken = response.split()
        if keep:
            self.rates.append(int(count) / float(spent))
            self.taken += map(int, taken)

    def percentile(self, percent):
        return sorted(self.taken)[len(self.taken) * percent // 100]

    def end(self):
        self.process.kill()
        self.process.wait()


def fsync(place):
    """Milliseconds for 8 KiB, the median of fifty."""
    times = []
    with open(f"{place}/fsync", "wb", buffering=0) as file:
        for _ in range(50):
            start = time.perf_counter()
            file.write(bytes(8192))
            os.fdatasync(file.fileno())
            times.append((time.perf_counter() - start) * 1000)
    return statistics.median(times)


def spread(values, form):
    middle, least, most = statistics.median(values), min(values), max(values)
    return f"{middle:{form}} ({least:{form}} to {most:{form}})"


def load():
    return open("/proc/loadavg").read().split()[0]


def append(writers, place):
    sides = {name: Side(command) for name, command in appending(place, writers).items()}
    for side in sides.values():
        side.turn(f"{writers} 1000", keep=False)
    disk, names = [], list(sides)
    for number in range(ROUNDS):
        disk.append(fsync(place))
        # The order changes, because a turn can affect the next one.
        for name in names[number:] + names[:number]:
            sides[name].turn(f"{writers} {SECONDS * 1000:.0f}")
    print(f"\n{writers} writers; fsync of 8 KiB {spread(disk, '.2f')} ms; load {load()}\n")
    print("| | appends/s (least to most) | p50 ms | p99 ms | appends | ours to it |")
    print("|---|---|---|---|---|---|")
    for name, side in sides.items():
        ratios = [ours / its for ours, its in zip(sides[OURS].rates, side.rates)]
        p50, p99 = side.percentile(50) / 1000, side.percentile(99) / 1000
        rates, ratio = spread(side.rates, ",.0f"), spread(ratios, ".2f")
        print(f"| {name} | {rates} | {p50:.2f} | {p99:.2f} | {len(side.taken)} | {ratio} × |", flush=True)
        side.end()


def prove(place, size=100_000, count=500):
    print(f"\n{count} entries of a log of {size}, {ROUNDS} rounds; microseconds\n")
    print("| | p50 | p99 |\n|---|---|---|")
    asked = []
    for name, (command, questions) in proving(place).items():
        side = Side(command)
        side.turn(f"fill {size}", keep=False)
        asked += [(name, question, side, []) for question in questions]
    for number in range(ROUNDS + 1):
        for _, question, side, taken in asked:
            side.taken = []
            side.turn(f"{question} {count}")
            # The first round fills caches.
            taken += side.taken if number else []
    for name, question, side, taken in asked:
        side.taken = taken
        print(f"| {name}: {question} | {side.percentile(50)} | {side.percentile(99)} |", flush=True)
    for side in {id(side): side for _, _, side, _ in asked}.values():
        side.end()


def publish(place, writers):
    """Measures Tessera with its default settings, in one long turn: it publishes every ten seconds."""
    side = Side([f"{BIN}/tessera", "-published", f"{place}/default"])
    side.turn(f"{writers} 15000")
    p50, most = side.percentile(50) / 1000, max(side.taken) / 1000
    print(f"| {writers} | {side.rates[0]:.1f} | {p50:,.0f} | {most:,.0f} |", flush=True)
    side.end()


def main():
    print(f"{ROUNDS} rounds of {SECONDS:g} s; load {load()} before; {time.ctime()}")
    where = {"dir": os.environ.get("BENCH_DIR")}
    for writers in (1, 16, 256):
        with tempfile.TemporaryDirectory(**where) as place:
            append(writers, place)
    with tempfile.TemporaryDirectory(**where) as place:
        prove(place)
    print("\nTessera with every default, acknowledged when published\n")
    print("| writers | appends/s | p50 ms | most ms |\n|---|---|---|---|")
    for writers in (1, 16, 256):
        with tempfile.TemporaryDirectory(**where) as place:
            publish(place, writers)
    print(f"\nload {load()} after; {time.ctime()}")


main()
