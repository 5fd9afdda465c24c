"""The commands that install an agent on a host and enroll it with this cluster. Pure.

    package    install a stock agent of 4.x, which enrolls at its first start
    garrison   install, enroll and start our own agent
    key        give an agent that is already registered its key

Source: docs/protocol/agent-channel.md 2, 8.1 (the agent tries its servers in order). The variables are those that the
packages of 4.x read: a list of managers with commas, and one port for all of them.
"""

from __future__ import annotations

from dataclasses import dataclass

from garrison.api.enrollment import container_steps as container
from garrison.api.enrollment.shell import (
    format_msi_properties,
    format_powershell_call,
    quote_posix,
    quote_powershell,
)
from garrison.core.version import PROTOCOL

SYSTEMS = ("deb", "rpm", "macos", "windows", "container")
WAYS = ("package", "garrison", "key")
AGENT_PORT, ENROLL_PORT = 1514, 1515
OWN_HOME = "/var/lib/garrison-agent"
_OWN_INSTALL = {
    "deb": ("sudo apt-get update", "sudo apt-get install -y ./garrison-common_*.deb ./garrison-agent_*.deb"),
    "rpm": (
        "sudo dnf install -y python3.12",
        "sudo python3.12 -P -m venv /usr/lib/garrison",
        "sudo /usr/lib/garrison/bin/pip install ./garrison-*.whl",
        "sudo ln -sf /usr/lib/garrison/bin/garrison /usr/bin/garrison",
        f"sudo useradd --system --user-group --home-dir {OWN_HOME} --shell /usr/sbin/nologin garrison-agent",
        f"sudo install -d -o garrison-agent -g garrison-agent -m 750 {OWN_HOME}",
        "sudo install -m 644 ./garrison-agent.service /etc/systemd/system/",
    ),
}
"""There is no RPM package, so these commands give the wheel the places, the user and the unit of the Debian package."""
AUTHORITY = "manager-ca.pem"
"""The file name of the trusted certificates below an agent's home. It is written before the agent starts."""
WINDOWS_HOME = r"C:\Program Files (x86)\ossec-agent"


@dataclass(frozen=True, slots=True, kw_only=True)
class EnrollmentOptions:
    """The options for one host. `password` is None when agents need none; `key` is the agent's line of client.keys.

    `fallbacks` are further addresses on the same ports. The agent tries them when `address` does not answer.
    """

    system: str
    address: str
    fallbacks: tuple[str, ...] = ()
    group: str = ""
    name: str = ""
    password: str | None = None
    key: str = ""
    agent_port: int = AGENT_PORT
    enroll_port: int = ENROLL_PORT
    trusted: str = ""
    """Certificates (PEM); one of them must sign the manager's certificate. Empty: the agent accepts any manager."""

    @property
    def addresses(self) -> tuple[str, ...]:
        """The addresses that the agent tries, in this order."""
        return (self.address, *self.fallbacks)


@dataclass(frozen=True, slots=True)
class EnrollmentStep:
    """One command. `what` is `install`, `trust`, `enroll`, `key`, `start` or `test`; `shell` is `sh` or `powershell`."""

    what: str
    shell: str
    text: str


def build_steps(way: str, options: EnrollmentOptions) -> list[EnrollmentStep]:
    """The commands in their order."""
    if way == "garrison":
        return _garrison_agent_steps(options)
    shell = "powershell" if options.system == "windows" else "sh"
    if way == "key":
        return [
            EnrollmentStep("key", shell, _write_key_command(options)),
            EnrollmentStep("start", shell, _start_command(options.system)),
        ]
    trust = (
        [EnrollmentStep("trust", shell, _write_certificates_command(options))]
        if options.trusted and options.system != "container"
        else []
    )
    return [
        EnrollmentStep("install", shell, _install_command(options)),
        *trust,
        EnrollmentStep("start", shell, _start_command(options.system)),
    ]


def port_test(options: EnrollmentOptions) -> EnrollmentStep:
    """A command that tests on the host whether it reaches both ports, with tools that every system has."""
    ports = (options.enroll_port, options.agent_port)
    if options.system == "windows":
        asked = f"Test-NetConnection -ComputerName {quote_powershell(options.address)} -Port $_"
        return EnrollmentStep(
            "test",
            "powershell",
            f"{ports[0]}, {ports[1]} | ForEach-Object {{ {asked} }} | Format-Table RemotePort, TcpTestSucceeded",
        )
    if options.system == "macos":
        asked = f"nc -z -w 3 {quote_posix(options.address)} $port"
    else:
        asked = f"timeout 3 bash -c '</dev/tcp/$0/$1' {quote_posix(options.address)} $port 2> /dev/null"
    return EnrollmentStep(
        "test",
        "sh",
        f"for port in {ports[0]} {ports[1]}; do {asked} && echo $port is reached || echo $port is not reached; done",
    )


def _installer_variables(options: EnrollmentOptions) -> list[tuple[str, str]]:
    variables = [("WAZUH_MANAGER", ",".join(options.addresses))]
    if options.agent_port != AGENT_PORT:
        variables.append(("WAZUH_MANAGER_PORT", str(options.agent_port)))
    if options.enroll_port != ENROLL_PORT:
        variables.append(("WAZUH_REGISTRATION_PORT", str(options.enroll_port)))
    if options.password is not None:
        variables.append(("WAZUH_REGISTRATION_PASSWORD", options.password))
    if options.trusted:
        variables.append(
            ("WAZUH_REGISTRATION_CA", AUTHORITY if options.system == "windows" else f"etc/{AUTHORITY}")
        )
    if options.group:
        variables.append(("WAZUH_AGENT_GROUP", options.group))
    if options.name:
        variables.append(("WAZUH_AGENT_NAME", options.name))
    return variables


def _install_command(options: EnrollmentOptions) -> str:
    """Install the package in the current folder, or write the compose file of a container."""
    if options.system == "container":
        return container.compose_file(
            options.addresses,
            options.agent_port,
            options.enroll_port,
            group=options.group,
            name=options.name,
            password=options.password,
            trusted=options.trusted,
        )
    variables = _installer_variables(options)
    if options.system == "windows":
        return format_powershell_call(
            "msiexec.exe", f"/i wazuh-agent-{PROTOCOL}-1.msi /q {format_msi_properties(variables)}"
        )
    words = [f"{name}={quote_posix(value)}" for name, value in variables]
    if options.system == "macos":
        # The package reads a file of shell assignments, so each value is quoted for that shell and then for this one.
        lines = " ".join(map(quote_posix, words))
        return (
            f"printf '%s\\n' {lines} > /tmp/wazuh_envs && sudo installer -pkg ./wazuh-agent-*.pkg -target /"
        )
    install = "dpkg -i ./wazuh-agent_*.deb" if options.system == "deb" else "rpm -i ./wazuh-agent-*.rpm"
    return f"sudo env {' '.join(words)} {install}"


def _start_command(system: str) -> str:
    """Start or restart the agent."""
    match system:
        case "windows":
            return "Restart-Service -Name WazuhSvc"
        case "macos":
            return "sudo /Library/Ossec/bin/wazuh-control restart"
        case "container":
            return container.START
    return "sudo systemctl daemon-reload && sudo systemctl enable wazuh-agent && sudo systemctl restart wazuh-agent"


def _write_certificates_command(options: EnrollmentOptions) -> str:
    """Write the certificates to a place that the agent can read, because it does not run as an administrator."""
    if options.system == "windows":
        path = quote_powershell(f"{WINDOWS_HOME}\\{AUTHORITY}")
        return f"Set-Content -Encoding ascii -Path {path} -Value {quote_powershell(options.trusted.rstrip())}"
    return _write_file_command(options.trusted, f"{_agent_home(options.system)}/etc/{AUTHORITY}")


def _write_file_command(text: str, path: str) -> str:
    text = quote_posix(text.rstrip())
    return f"printf '%s\\n' {text} | sudo tee {path} > /dev/null && sudo chmod 644 {path}"


def _agent_home(system: str) -> str:
    return "/Library/Ossec" if system == "macos" else "/var/ossec"


def _write_key_command(options: EnrollmentOptions) -> str:
    if options.system == "windows":
        keys = quote_powershell(WINDOWS_HOME + r"\client.keys")
        return f"Set-Content -Encoding ascii -Path {keys} -Value {quote_powershell(options.key)}"
    if options.system == "container":
        keys = f"sudo docker compose exec -T agent tee {container.KEYS} > /dev/null"
        return f"printf '%s\\n' {quote_posix(options.key)} | {keys}"
    return (
        f"printf '%s\\n' {quote_posix(options.key)} | sudo tee "
        f"{_agent_home(options.system)}/etc/client.keys > /dev/null"
    )


def _garrison_agent_steps(options: EnrollmentOptions) -> list[EnrollmentStep]:
    """The commands of docs/install.md. The service enrolls at its first start, and starts at each boot."""
    words = ["sudo garrison init agent --home", OWN_HOME]
    words += [
        f"--manager {quote_posix(_format_host_port(address, options.agent_port))}"
        for address in options.addresses
    ]
    words += [f"--enroll-port {options.enroll_port}"] if options.enroll_port != ENROLL_PORT else []
    words += [f"--name={quote_posix(options.name)}"] if options.name else []
    words += [f"--group={quote_posix(options.group)}"] if options.group else []
    words += [f"--manager-ca etc/{AUTHORITY}"] if options.trusted else []
    if options.password is not None:  # other users of the host can read the arguments of a program
        words = [f"printf '%s\\n' {quote_posix(options.password)} |", *words, "--password-file -"]
    trust = _write_file_command(options.trusted, f"{OWN_HOME}/etc/{AUTHORITY}")
    return [
        EnrollmentStep("install", "sh", " &&\n".join(_OWN_INSTALL[options.system])),
        EnrollmentStep("enroll", "sh", " ".join(words)),
        *([EnrollmentStep("trust", "sh", trust)] if options.trusted else []),
        EnrollmentStep("start", "sh", "sudo systemctl enable --now garrison-agent"),
    ]


def _format_host_port(address: str, port: int) -> str:
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"
