"""Compares rmq-lite with Apache RocketMQ and with servers that do only the unavoidable work. Linux only.

  python3 -m benches run                 the suite `main`
  python3 -m benches run growth sql      suites and single loads; `all` selects every load
  python3 -m benches run --profile send  also shows where rmq-lite's CPU time goes; needs perf
  python3 -m benches list                the suites and their loads
  python3 -m benches table               the last results as Markdown
  python3 -m benches chart > chart.svg   their advantage over Apache as a chart

`make bench` builds rmq-lite and the tools first. Apache needs Maven and Java 25, and the gRPC loads need h2load.
"""

import argparse
import contextlib
import functools
import os
import platform
import re
import resource
import shutil
import signal
import sys
import tempfile
import time
from pathlib import Path

from . import apache, baseline, chart, profiler, suites, table
from .lab import Lab
from .results import Results, apache_name
from .system import CACHE, FAILURES, Failure, log, run

RESULTS = CACHE / "results.json"


def describe(lab: Lab) -> str:
    model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    memory_gb = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 1e9
    return (
        f"{time.strftime('%F')}: {run([lab.binary, '--version']).strip()} on {os.cpu_count()} cores of "
        f"{model[1] if model else platform.machine()}, {memory_gb:.0f} GB, Linux {platform.release()}, load average "
        f"{os.getloadavg()[0]:.2f} at the start. Rounds: {lab.rounds}."
        + (f" Apache runs on {run(['java', '--version']).splitlines()[0]}." if lab.versions and shutil.which("java") else "")
        + (" Quick run: sizes are a fiftieth of those stated, so the figures are not comparable." if lab.quick else "")
    )


def run_loads(args: argparse.Namespace) -> int:
    if unknown := [name for name in args.loads if name not in suites.NAMES]:
        raise Failure(f"unknown load {unknown[0]!r}; `python3 -m benches list` shows the names")
    for program in args.binary, args.tools / "floor":
        if not program.is_file():
            raise Failure(f"{program} is missing; `make bench` builds it")
    if args.profile:
        profiler.check()
    for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
        signal.signal(number, lambda received, _: sys.exit(128 + received))
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    loads = suites.select(args.loads or ["main"])
    versions = [] if args.apache == "none" else args.apache.split(",")
    find_baseline = functools.cache(lambda: args.baseline or baseline.build())
    CACHE.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="run-", dir=CACHE) as work:
        rounds = args.rounds or (1 if args.quick else 3)
        lab = Lab(Path(work), args.binary, args.tools, find_baseline, versions, rounds, args.quick, args.profile)
        results = Results(describe(lab), [apache_name(version) for version in versions])
        if args.update:
            results.keep_loads_of(Results.read(args.output))
        began = time.monotonic()
        with contextlib.closing(lab):
            for index, load in enumerate(loads, 1):
                log(f"{load.name} ({index} of {len(loads)}, after {time.monotonic() - began:.0f} s)")
                results.loads[load.name] = lab.run(load)
                results.save(args.output)
    log(f"finished after {time.monotonic() - began:.0f} s; the results are in {args.output}")
    print(table.markdown(results), end="")
    outcomes = (results.loads[load.name] for load in loads)
    return int(any(outcome.failures or outcome.profile_failures for outcome in outcomes))


def list_loads() -> None:
    for suite, loads in suites.SUITES.items():
        print(suite)
        for load in loads:
            print(f"  {load.name:21}{load.rows[0].label}{', …' if len(load.rows) > 1 else ''}")


def absolute(text: str) -> Path:
    return Path(text).absolute()


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        "python3 -m benches", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    commands = parser.add_subparsers(dest="command", required=True)
    add = commands.add_parser("run", help="measure, save the results after each load, and print the table").add_argument
    add("loads", nargs="*", metavar="NAME", help="suites or loads (default: main)")
    add("--binary", type=absolute, default=CACHE / "rmq-lite", help="rmq-lite, as server and as load generator")
    add("--tools", type=absolute, default=CACHE / "tools", metavar="DIR", help="the programs of tools/bench")
    add("--baseline", type=absolute, metavar="BIN", help=f"an earlier rmq-lite (default: build {baseline.COMMIT[:7]} once)")
    add("--apache", default=",".join(apache.VERSIONS), metavar="VERSIONS", help="releases, or `none` (default: %(default)s)")
    add("--output", type=absolute, default=RESULTS, metavar="FILE.json", help="default: target/bench/results.json")
    add("--update", action="store_true", help="keep the other loads' results in the output file")
    add("--rounds", type=int, help="measured rounds of each load (default: 3)")
    add("--quick", action="store_true", help="one round at a fiftieth of the sizes, to check that the loads work")
    add("--profile", action="store_true", help="sample further turns of rmq-lite with perf, in the loads that allow it")
    commands.add_parser("list", help="list the suites and their loads")
    for name, output in ("table", "Markdown"), ("chart", "SVG"):
        command = commands.add_parser(name, help=f"print saved results as {output}")
        command.add_argument("results", nargs="?", type=Path, default=RESULTS, metavar="FILE.json")
    return parser.parse_args()


def main() -> int:
    args = arguments()
    try:
        if args.command == "run":
            return run_loads(args)
        if args.command == "list":
            list_loads()
        else:
            print((table.markdown if args.command == "table" else chart.svg)(Results.read(args.results)), end="")
    except FAILURES as error:
        log(f"error: {error}")
        return 2
    return 0


if __name__ == "__main__":
    sys.exit(main())
