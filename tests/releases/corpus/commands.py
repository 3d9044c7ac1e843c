"""What scripts rely on: commands, flags, keys of experiments, exit codes, the files written and the keys of `--json`."""

import json
import re
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from sandbox import Case, Sandbox, experiment, objects
from server import Response


def flags(sandbox: Sandbox) -> None:
    """Takes commands and flags from the script for Bash's completion."""
    script = sandbox.tally("completions bash").stdout
    offered = {command: set(words.split()) for command, words in re.findall(r'^ +(tally\w*)\)\n +opts="(.*)"', script, re.MULTILINE)}
    sandbox.facts["tally"] = sorted(offered["tally"])
    for command, words in offered.items():
        if own := sorted(word for word in words - offered["tally"] if word.startswith("-")):
            sandbox.facts[" ".join(re.split("__(?:subcmd__)?", command))] = own


def schema(sandbox: Sandbox) -> None:
    for path, found in objects(sandbox.tally("schema").document):
        place = re.sub(r"\.(properties|items|oneOf|anyOf|allOf)\b(\[\])?", "", path)
        names = [*found.get("properties", []), *found.get("enum", []), *([found["const"]] if "const" in found else [])]
        if names and not place.endswith((".not", ".propertyNames")):
            sandbox.facts[place] = sorted({*map(str, names), *sandbox.facts.get(place, [])})


def bad_input(sandbox: Sandbox) -> None:
    sandbox.write("bad.toml", 'version = 1\nname = "bad"\nphase = 1\n')
    for command in ("validate bad.toml", "run none.toml", "report", "calc --reference 1+", "explain no-such-name"):
        result = sandbox.tally(f"--json {command}")
        sandbox.facts[f"{command} exit"] = result.code
        sandbox.note_keys(command, result.document)


def init(sandbox: Sandbox) -> None:
    sandbox.facts["written"] = sandbox.note_command("init", "init checks")["written"]
    sandbox.note_command("list", "init --list")
    for template in ("service", "driver", "postgres"):
        sandbox.note_command(template, f"init {template} --template {template}", keys=False)
    sandbox.note_command("catalog", "init catalog --from burst", keys=False)
    sandbox.note_command("deploy", "init --deploy deploy", keys=False)
    sandbox.note_command("manual", "manual man")


def service_run(sandbox: Sandbox) -> None:
    sandbox.serve(lambda _: Response(body={"id": 1}))
    step = {"request": "GET /item", "check": "status == 200", "capture": {"item": "json('$.id')"}, "metric": {"item": "json('$.id')"}}
    sandbox.write("case.toml", experiment({"iterations": 5, "steps": [step]}, expect=[{"that": "success_rate == 100%"}]))
    sandbox.note_command("validate", "validate case.toml")
    sandbox.note_command("explain", "explain case.toml")
    sandbox.note_command("dry run", "run case.toml --dry-run")
    sandbox.note_command("once", "run case.toml --once")
    sandbox.note_command("run", "run case.toml --junit verdicts.xml")
    sandbox.note_command("check", "check")
    sandbox.note_command("report", "report --out page.html", keys=False)
    sandbox.note_command("load", "load http://SERVER/ --out load.toml")
    for name in ("text", "markdown", "junit", "html"):
        sandbox.note_exit(f"{name} exit", sandbox.tally(f"report --format {name}"))
    sandbox.facts["openmetrics"] = sorted(re.findall(r"# TYPE (.*)", sandbox.tally("report --format openmetrics").stdout))


def run_directory(sandbox: Sandbox) -> None:
    """The fields of the stored files that `--json` does not repeat."""
    sandbox.serve(lambda _: Response())
    sandbox.write("case.toml", experiment({"iterations": 1, "request": "GET /item"}, {"url": "http://SERVER/v2"}))
    sandbox.note_exit("exit", sandbox.tally("run case.toml --json"))
    for name in ("run.json", "resolved.json", "plan.json", "trials/0001/contract.json"):
        sandbox.note_keys(name, json.loads((sandbox.folder / "runs/latest" / name).read_text()))


def jepsen_history(read: int, sandbox: Sandbox) -> None:
    events = [("invoke", "write", 1), ("ok", "write", 1), ("invoke", "read", "nil"), ("ok", "read", read)]
    sandbox.write("history.edn", "".join(f"{{:process 0, :type :{kind}, :f :{name}, :value {value}}}\n" for kind, name, value in events))
    sandbox.note_command("check", "check --model register history.edn --out page.html")


def compose_ports(is_shared: bool, sandbox: Sandbox) -> None:
    """The ports in the file that a trial hands to Compose. The trial ends there, so nothing dials them."""
    with reserved_port() as port:
        ports = {"fixed": str(port), "chosen-by-docker": ""}
        services = {
            name: {"image": name, "ports": [{"host_ip": "127.0.0.1", "published": port, "target": 80, "protocol": "tcp"}]}
            for name, port in ports.items()
        }
        sandbox.write("compose.json", json.dumps({"name": "stack", "services": services}))
        target = {"url": None, "compose": "compose.json", "services": ["fixed"], "port": 80}
        text = partial(experiment, {"iterations": 1, "request": "GET /"}, target)
        sandbox.write_first_valid(text(safety={"shared": [f"port {port}"] if is_shared else None}), text())
        sandbox.note_exit("exit", sandbox.tally("run case.toml"))
    started = json.loads((sandbox.folder / "compose-up.json").read_text())["services"]
    sandbox.facts["published"] = [
        name for name, port in ports.items() if any(entry.get("published", "") == port for entry in started[name].get("ports") or [])
    ]


@contextmanager
def reserved_port() -> Iterator[int]:
    """A port that the system gives to nobody else, and on which Tally can still listen to see that it is free."""
    with socket.socket() as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        yield holder.getsockname()[1]


CASES: dict[str, Case] = {
    "commands/flags": flags,
    "commands/schema": schema,
    "commands/bad-input": bad_input,
    "commands/init": init,
    "commands/run": service_run,
    "commands/run-directory": run_directory,
    "commands/history": partial(jepsen_history, 1),
    "commands/history-broken": partial(jepsen_history, 2),
    "commands/compose-ports": partial(compose_ports, False),
    "commands/compose-ports-restored": partial(compose_ports, True),
}
