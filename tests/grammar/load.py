"""Loads a configuration with Debian's crmsh, and into a new Systole cluster."""

import re
import shlex
import subprocess
import xml.etree.ElementTree as ET

from ..support.namespaces import ENVIRONMENT, IDLE, Namespaces

# What a new Systole cluster has (docs/failure-handling.md), in the schema of Debian's Pacemaker.
NEW_CIB = """<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0" have-quorum="1">
<configuration><crm_config/><nodes><node id="1" uname="h1"/></nodes><resources/><constraints/>
<rsc_defaults><meta_attributes id="rsc-options">
<nvpair id="rsc-options-resource-stickiness" name="resource-stickiness" value="1"/>
<nvpair id="rsc-options-failure-timeout" name="failure-timeout" value="15min"/>
</meta_attributes></rsc_defaults></configuration><status/></cib>
"""
# The host has only a loopback interface. The daemon's files vanish with it, and it finds no cgroups to create its own in.
BOOT = """ip link set lo up; mount -t tmpfs none /run; mount -t tmpfs none /sys/fs/cgroup
export SYSTOLE_DIR=/run/node
{program} init --name h1 --address 127.0.0.1 --no-start >/dev/null || exit
{program} daemon --profile fast >/run/log 2>&1 &
for _ in $(seq 3000); do
    sleep 0.02
    case "$({program} cibadmin --query 2>&1)" in *'"rsc-options"'*) {idle} ;; esac
done
tail -n1 /run/log
"""
LOAD_COMMANDS = {
    "text": "crm configure load update input",
    "xml": "crm configure load xml replace input",
    "cibadmin": "cibadmin --replace --scope configuration --xml-file input",
}


class Rejected(Exception):
    """A program did not accept the configuration. The argument is its output."""


class Crmsh:
    """One crmsh process for all configurations, because its start takes longer than a load."""

    def __init__(self, folder):
        self.folder, self.process = folder, None

    def start(self):
        (self.folder / "new.xml").write_text(NEW_CIB)
        environment = ENVIRONMENT | {"HOME": str(self.folder), "CIB_file": str(self.folder / "new.xml"), "PYTHONUNBUFFERED": "1"}
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        self.process = subprocess.Popen(["/usr/sbin/crm", "-F", "-f-"], cwd=self.folder, env=environment, text=True, **pipes)
        self.process.stdin.write("options check-frequency never\nconfigure\n")

    def load(self, text):
        """Returns the CIB that crmsh makes of a text. It saves instead of committing, which would run five more programs."""
        if not self.process:
            self.start()
        commands = []
        # crmsh resolves a reference only if an earlier load has defined its target.
        for number, piece in enumerate(re.split(r"\n(?=.*(?:\$id-ref=| @value))", text)):
            (self.folder / f"{number}.crm").write_text(piece + "\n")
            commands.append(f"load update {number}.crm")
        # The last command fails, and its message marks the end of the output.
        self.process.stdin.write("\n".join([*commands, "save xml saved.xml", "refresh", "show end-of-case", ""]))
        self.process.stdin.flush()
        output = ""
        while (line := self.process.stdout.readline()) and "end-of-case" not in line:
            output += line
        if not line or "ERROR" in output:
            self.close()
            raise Rejected(output)
        root = ET.parse(self.folder / "saved.xml").getroot()
        root.set("validate-with", ET.fromstring(NEW_CIB).get("validate-with"))
        # The order in which a commit writes them. It decides between equal scores.
        resources = root.find("configuration/resources")
        resources[:] = sorted(resources, key=lambda it: {"template": 0, "primitive": 1, "group": 2}.get(it.tag, 3))
        return root

    def close(self):
        if self.process:
            self.process.kill()
            self.process.communicate()
        self.process = None


def apply_edits(root, case):
    """Applies the directives `#set` and `#add`, each to the first element that matches."""
    if root.find(".//op_defaults") is None:
        ET.SubElement(root.find("configuration"), "op_defaults")
    for keyword, path, argument in case.directives("#set", "#add"):
        element = root.find(path)
        if element is not None and keyword == "#add":
            element.append(ET.fromstring(argument))
        elif element is not None:
            element.set(*argument.split("="))


def load_into_new_cluster(program, folder, route, text):
    """Returns the CIB that the daemon of a new cluster stores for a text, and the client's output."""
    (folder / "input").write_text(text)
    program = shlex.quote(program)
    host = Namespaces(["bash", "-c", BOOT.format(program=program, idle=IDLE)])
    try:
        load = f"{program} {LOAD_COMMANDS[route]} && {program} cibadmin --query >stored.xml"
        code, output = host.run(f"cd {shlex.quote(str(folder))}; export SYSTOLE_DIR=/run/node; {load}", check=False)
    finally:
        host.kill()
    if code:
        raise Rejected(output)
    return ET.parse(folder / "stored.xml").getroot(), output
