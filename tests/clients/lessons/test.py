"""What the lessons print works: every snippet with its unmodified client, judged by `demo --bring`, and every command at its step.

../run.sh builds the programs of examples/lessons into target/, and runs this with a Python that has the client.
"""
import contextlib
import json
import os
import re
import subprocess
import sys
import tempfile
import threading
import unittest
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

BIN = os.environ["RMQ_LITE_BIN"]
BUILT = Path(__file__).resolve().parent / "target"
EXAMPLES = BUILT.parents[3] / "examples/lessons"
# Seconds; reached only when something is broken.
LIMIT = 240
# Lesson, what is brought, the program's arguments, and the steps that hold; slow ones first. `transaction` also runs the snippet
# `check`, and `pop` runs `extend`.
RIGHT = [
    ("failover", "consumer", "consume bids auction", 2),
    ("failover", "producer", "send-again bids bidders", 2),
    ("ha", "consumer", "consume tickets gates", 2),
    ("ordered", "consumer", "orderly orders delivery", 3),
    ("retry", "consumer", "consume invoices printers", 2),
    ("zero-loss", "consumer", "consume payments ledger", 2),
    ("rebalance", "consumer", "consume parcels drivers", 2),
    ("broadcast", "consumer", "broadcast prices caches", 2),
    ("pop", "consumer", "pop calls agents", 2),
    ("transaction", "producer", "transaction transfers tellers", 2),
    ("ha", "producer", "send-again tickets offices", 2),
    ("ordered", "producer", "send-by-key orders shops", 1),
    ("backlog", "producer", "send photos cameras", 1),
    ("delay", "producer", "delay-level reminders calendars", 1),
    ("delay", "producer", "deliver-at reminders calendars", 1),
]
# Python's consumer pops, which a slave does not serve: its second step is left out.
SHORTER = ("python", "ha", "consumer")
# The same for consumers that do something else than was asked, and what they are told.
WRONG = [
    ("java", "ordered", "consume orders delivery", "pulls without locking the queue"),
    ("go", "broadcast", "consume prices caches", "That is clustering, not broadcasting"),
    ("go", "retry", "broadcast invoices printers", "uses broadcasting mode"),
    ("go", "pop", "consume calls agents", "pulls, which occupies a whole queue"),
    ("python", "pop", "pop calls others", 'is in group "others"; expected "agents"'),
    ("python", "retry", "pop invoices printers", "returned success for B"),
]
# Mistakes that show only in a later step, made by replacing a text in lessons.py; what is told, and after how many steps.
SPOILT = [
    ("ha", "producer", "send-again tickets offices", ("print(cause)", "return"), "SLAVE_NOT_AVAILABLE, but your producer continued", 1),
    ("transaction", "producer", "transaction transfers tellers", ("half.keys <= booked", "True"), "Your producer committed D", 1),
    ("ordered", "consumer", "orderly orders delivery", ('message.body != b"bad"', "True"), "returned success for H", 2),
]
# The snippets of the lessons without `--bring`.
OF_TYPES = {"send-priority", "send-lite", "subscribe-lite"}


@contextlib.contextmanager
def running(command, home, output=subprocess.PIPE, **more):
    environment = {"PATH": os.environ["PATH"], "HOME": home, "TMPDIR": home, **more}
    with subprocess.Popen(command, cwd=home, env=environment, encoding="utf-8", errors="replace", bufsize=1,
                          stdin=subprocess.PIPE, stdout=output, stderr=subprocess.STDOUT) as process:
        watchdog = threading.Timer(LIMIT, process.kill)
        watchdog.start()
        try:
            yield process
        finally:
            watchdog.cancel()
            process.kill()


def read_until(process, pattern):
    text = ""
    for line in process.stdout:
        if re.search(pattern, line):
            return text
        text += line
    raise AssertionError(f"{process.args} has ended after:\n{text}")


def java(home, name):
    path = f"{BUILT}:{(BUILT / 'classpath').read_text()}"
    return ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", f"-Duser.home={home}", "-cp", path, name]


def bring(language, lesson, client, arguments, change=("", ""), prepare=lambda home: None):
    """Returns the exit code of a lesson to which a program is brought, and what both have said, in one line."""
    name = "pop" if arguments.startswith("pop ") else "lessons"
    script = (EXAMPLES / "lessons.py").read_text().replace(*change)
    with tempfile.TemporaryDirectory() as home, running([BIN, "demo", lesson, "--bring", client], home) as demo:
        program = {"java": java(home, name.title()), "go": [BUILT / name], "python": [sys.executable, "-c", script]}
        addresses = dict(re.findall(r"export (\w+)=(\S+)", read_until(demo, "Start your client now")))
        prepare(home)
        log = Path(home, "log")
        with log.open("w") as output, running(program[language] + arguments.split(), home, output, **addresses):
            told = demo.stdout.read().replace("\n  result  ", " [result] ")
        return demo.wait(), " ".join((told + log.read_text()[-1500:]).split())


def bring_to_a_used_port():
    """Has the system offer the port of a lesson's own consumer to the brought one. Changes the network, so it needs its own."""
    def narrow_ports(home):
        shown = subprocess.check_output([BIN, "group", "show", "agents", "--name", "demo", "--json"], env={"HOME": home, "TMPDIR": home})
        port = int(json.loads(shown)["clients"][0]["address"].rsplit(":", 1)[1])
        # Linux tries the first one first.
        Path("/proc/sys/net/ipv4/ip_local_port_range").write_text(f"{port} {port + 1}")

    subprocess.check_call(["ip", "link", "set", "lo", "up"])
    print(*bring("java", "pop", "consumer", "pop calls agents", prepare=narrow_ports))


class Lessons(unittest.TestCase):
    def test_snippets_do_what_their_lessons_ask_and_others_are_told_why_not(self):
        cases = [((language, lesson, client, arguments), 0, "Your client completed the task",
                  steps - ((language, lesson, client) == SHORTER))
                 for lesson, client, arguments, steps in RIGHT for language in ("java", "go", "python")]
        cases += [((language, lesson, "consumer", arguments), 1, text, 0) for language, lesson, arguments, text in WRONG]
        cases = [(("python", *case), 1, text, steps) for *case, text, steps in SPOILT] + cases
        # Clients mostly wait for their own timers.
        with ThreadPoolExecutor(8) as pool:
            for (case, code, text, steps), (ended, told) in zip(cases, pool.map(lambda case: bring(*case[0]), cases)):
                with self.subTest(case):
                    self.assertIn(text, told)
                    self.assertEqual((code, steps), (ended, told.count("[result]")), told)

    @unittest.skipUnless(os.environ.get("STRICT") or os.system("unshare -rn ip link set lo up") == 0, "needs a network namespace")
    def test_a_brought_client_is_not_taken_for_one_of_the_lesson(self):
        command = ["unshare", "-rn", sys.executable, "-B", "-c", "import test; test.bring_to_a_used_port()"]
        told = subprocess.check_output(command, cwd=BUILT.parent, encoding="utf-8")
        self.assertRegex(told, "^0 .*Your client completed the task")

    def test_snippets_for_priorities_and_lite_topics_work(self):
        start = [BIN, "start", "--ephemeral", "--free-ports", "--json", "--log", "off", "--until-stdin-closes"]
        with tempfile.TemporaryDirectory() as home, running(start, home) as server, contextlib.ExitStack() as programs:
            addresses = json.loads(server.stdout.readline())
            commands = {"java": [*java(home, "Types"), "java-alerts", "java-chats"], "go": [BUILT / "types", "go-alerts", "go-chats"],
                        "python": [sys.executable, EXAMPLES / "lessons.py", "types", "python-alerts,python-chats"]}
            for name, command in commands.items():
                programs.enter_context(running([*command, name], home, subprocess.DEVNULL, ROCKETMQ_ENDPOINTS=addresses["grpc"]))
            for name in commands:
                for wanted in ({"topic": f"{name}-alerts", "priority": 2},
                               {"topic": f"{name}-chats", "lite_topic": "ann", "group": name, "state": "consumed"}):
                    body = json.dumps({**wanted, "timeout": "60s"}).encode()
                    request = urllib.request.Request(f"{addresses['web']}/api/v1/await", body, {"Content-Type": "application/json"})
                    with self.subTest(wanted):
                        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request).close()

    def test_no_snippet_is_left_out(self):
        marked = {name for file in EXAMPLES.glob("*.*") for name in re.findall(r"(?://|#) snippet (\S+)", file.read_text())}
        self.assertEqual(marked, {arguments.split()[0] for *_, arguments, _ in RIGHT} | {"check", "extend"} | OF_TYPES)

    def test_mqadmin_commands_work_at_their_steps(self):
        names = re.findall(r"rmq-lite demo (?!exercise)(\S+)", subprocess.check_output([BIN, "demo"], encoding="utf-8"))
        self.assertIn("zero-loss", names)
        with tempfile.TemporaryDirectory() as home, running(java(home, "Mqadmin"), home, ROCKETMQ_HOME=home) as mqadmin:
            for name in names:
                with running([BIN, "demo", name, "--fast", "--step"], home) as demo:
                    step = ""
                    while "All claims held" not in step:
                        step = read_until(demo, "Enter: next")
                        command = re.search(r"  rmq-lite mqadmin (.*)", step)[1]
                        print(command, file=mqadmin.stdin)
                        said = read_until(mqadmin, r"^\.$")
                        with self.subTest(lesson=name, command=command):
                            self.assertNotRegex(said, r"Exception\b|usage: |not exist")
                            self.assertRegex(said, r"(?m)^[^#\n]*\d", "there is nothing but the head of a table")
                        print(file=demo.stdin)
                    self.assertEqual(0, demo.wait())


if __name__ == "__main__":
    unittest.main()
