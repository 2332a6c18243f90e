"""Fetches Apache RocketMQ's jars with Maven, and runs a NameServer with a broker or with a proxy that contains the broker."""

import functools
import json
import shutil
import socket
from dataclasses import dataclass, field
from pathlib import Path

from . import remoting
from .servers import Keys, Server
from .system import CACHE, LOOPBACK, ROOT, Failure, Word, free_port, log, run, until

# The release that rmq-lite's compatibility tests use, and the newest one whose server jars are all on Maven Central.
VERSIONS = ("5.3.3", "5.5.1")
JVM_FLAGS = [
    "-Xms256m",
    "-Xmx1g",
    "-XX:+UseG1GC",
    "-XX:-UsePerfData",
    # The warm-up reads the CPU time of the compiler threads, which would be lost if an idle one ended.
    "-XX:-UseDynamicNumberOfCompilerThreads",
    "-XX:MaxDirectMemorySize=1g",
    "-Dio.netty.tryReflectionSetAccessible=true",
    *(f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in ("java.nio", "sun.nio.ch", "jdk.internal.misc")),
]
BROKER_KEYS = {"mappedFileSizeCommitLog": 128 << 20, "diskMaxUsedSpaceRatio": 95, "enablePropertyFilter": "true"}
LOGBACK = """<configuration>
  <appender name="out" class="ch.qos.logback.core.ConsoleAppender"><encoder><pattern>%d %p %m%n</pattern></encoder></appender>
  <root level="WARN"><appender-ref ref="out"/></root>
</configuration>"""


@dataclass(frozen=True)
class Setup:
    """How Apache is started. Consecutive loads with an equal setup share the running servers."""

    name: str
    keys: Keys = field(default_factory=dict)
    proxy: bool = False


@functools.cache
def jars(version: str) -> Path:
    directory = CACHE / f"apache-{version}"
    if not (directory / ".complete").exists():
        if not shutil.which("mvn"):
            raise Failure("mvn is missing; Apache RocketMQ needs Maven and Java 25 or newer")
        log(f"fetching Apache RocketMQ {version} with Maven")
        options = [f"-Drocketmq.version={version}", "-DincludeScope=runtime", f"-DoutputDirectory={directory}"]
        run(["mvn", "-q", "-B", "-f", ROOT / "benches/pom.xml", "dependency:copy-dependencies", *options], limit=1_200)
        (directory / ".complete").touch()
    return directory


def java(home: Path, version: str, role: str) -> list[Word]:
    """Returns the command that starts `namesrv`, `broker` or `proxy`."""
    # Each of these files in the jars would apply to every role, so all are overridden.
    for name in "namesrv", "broker", "proxy", "tools":
        (home / f"rmq.{name}.logback.xml").write_text(LOGBACK)
    properties = [f"-Duser.home={home}", f"-Drocketmq.home.dir={home}"]
    main_class = f"org.apache.rocketmq.{role}.{role.title()}Startup"
    return ["java", *JVM_FLAGS, *properties, "-cp", f"{home}:{jars(version)}/*", main_class]


class Apache(Server):
    is_jvm = True

    def __init__(self, work: Path, version: str, setup: Setup) -> None:
        super().__init__(work)
        self.version, self.setup = version, setup
        self.namesrv, self.broker, self.grpc = free_port(), free_port(), free_port()

    def launch(self) -> None:
        """Starts the processes, without waiting for the broker."""
        self.spawn(
            "namesrv", [*java(self.home, self.version, "namesrv"), "-c", self.configure("namesrv", {"listenPort": self.namesrv})]
        )
        self.await_port("namesrv", self.namesrv)
        configuration = self.configure("broker", {**self.broker_keys("store", self.broker), **BROKER_KEYS, **self.setup.keys})
        if not self.setup.proxy:
            self.spawn("broker", [*java(self.home, self.version, "broker"), "-c", configuration])
            return
        proxy = {
            "rocketMQClusterName": "DefaultCluster",
            "namesrvAddr": f"{LOOPBACK}:{self.namesrv}",
            "localServeAddr": LOOPBACK,
            "grpcServerPort": self.grpc,
            "remotingListenPort": self.grpc - 1,
        }
        (self.home / "proxy.json").write_text(json.dumps(proxy))
        self.spawn("broker", [*java(self.home, self.version, "proxy"), "-pm", "local", "-bc", configuration, "-pc", "proxy.json"])

    def start(self) -> None:
        self.launch()
        self.await_port("broker", self.grpc if self.setup.proxy else self.broker)
        until("the broker's registration", lambda: remoting.route(self.namesrv, "TBW102"))

    def await_port(self, name: str, port: int) -> None:
        def connect() -> socket.socket:
            self.output(name)
            return socket.create_connection((LOOPBACK, port))

        until(f"the port of Apache's {name}", connect).close()

    def slave_command(self) -> list[Word]:
        # Apache ignores haMasterAddress at startup. The slave learns the address when it registers for the second time.
        keys = {"brokerId": 1, "brokerRole": "SLAVE", "registerNameServerPeriod": 10_000}
        configuration = self.configure("slave", {**self.broker_keys("slave", free_port()), **BROKER_KEYS, **keys})
        return [*java(self.home, self.version, "broker"), "-c", configuration]
