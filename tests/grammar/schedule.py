"""Runs a scheduler on a configuration and a synthetic status, and reduces its result to comparable facts."""

import re
import subprocess
import xml.etree.ElementTree as ET

from ..support.namespaces import ENVIRONMENT
from .generate import NODES
from .load import Rejected

PACEMAKER = ["/usr/sbin/crm_simulate"]
# In the past, so that no injected failure has expired.
NOW, NOW_EPOCH = "2020-06-15 12:30:00Z", "1592224200"
SCORE = re.compile(r"pcmk__primitive_assign: (\w+) allocation score on (\w+): (\S+)")
COMPARED_META = {"CRM_meta_timeout", "CRM_meta_start_delay"}


def first_status(case):
    """Returns the status of a cluster in which nothing runs yet."""
    status = ET.Element("status")
    for number, name in enumerate(NODES, 1):
        online = {"in_ccm": "true", "crmd": "online", "join": "member", "expected": "member"}
        state = ET.SubElement(status, "node_state", id=str(number), uname=name, **online)
        ET.SubElement(ET.SubElement(state, "transient_attributes", id=str(number)), "instance_attributes", id=f"status-{number}")
    for _, node, pair in case.directives("#attribute"):
        set_attribute(status, node, *pair.split("="))
    for _, ticket in case.directives("#grant"):
        ET.SubElement(ET.SubElement(status, "tickets"), "ticket_state", id=ticket, granted="true")
    for _, kind, node in case.directives("#event"):
        if kind == "return":
            set_attribute(status, node, "standby", "on")
    return status


def set_attribute(status, node, name, value):
    block = status.find(f"node_state[@uname='{node}']//instance_attributes")
    ET.SubElement(block, "nvpair", id=f"status-{node}-{name.strip('#')}", name=name, value=value)


def apply_event(status, kind, argument):
    """Changes the status. Returns the options that make crm_simulate do the rest."""
    if kind == "standby":
        set_attribute(status, argument, "standby", "on")
    elif kind == "return":
        block = status.find(f"node_state[@uname='{argument}']//instance_attributes")
        block.remove(block.find("nvpair[@name='standby']"))
    elif kind == "revoke":
        for ticket in status.iter("ticket_state"):
            ticket.set("granted", "false")
    elif kind == "down":
        return ["--node-down", argument]
    elif kind == "quorum":
        return ["--quorum", "false", "--node-up", "h1"]
    else:
        for state in status.iter("node_state"):
            if state.find(f".//lrm_resource[@id='{argument}']/*[@operation='start']") is not None:
                return ["--op-inject", f"{argument}_monitor_10000@{state.get('uname')}=1"]
    return []


def write_cib(path, source, status, quorum="1"):
    """Writes the configuration and schema of `source` with another status."""
    header = {"validate-with": source.get("validate-with"), "have-quorum": quorum, "dc-uuid": "1", "execution-date": NOW_EPOCH}
    root = ET.Element("cib", header, crm_feature_set="3.16.1", admin_epoch="0", epoch="1", num_updates="0")
    root.extend([source.find("configuration"), status])
    ET.ElementTree(root).write(path)


def simulate(program, path, *options):
    """Returns the facts of the transition, and the scheduler's warnings."""
    graph = path.with_suffix(".graph")
    graph.unlink(missing_ok=True)
    command = [*program, "--xml-file", path, "--set-datetime", NOW, "--show-scores", "--save-graph", graph, *options]
    result = subprocess.run(command, check=False, capture_output=True, text=True, env=ENVIRONMENT | {"TZ": "UTC"}, timeout=120)
    if not graph.exists():
        raise Rejected(result.stderr)
    facts = graph_facts(ET.parse(graph).getroot())
    # Scores show a constraint that was lost even if the placement is the same. Those of clone instances depend on the version.
    started = {fact.split()[1] for fact in facts if fact.startswith("start ")}
    # So do those of a ping node, which only h3 can be, and which an upgrade turns into a member.
    ignored = "h3" if re.search('type="ping"|upgrade-ping', path.read_text()) else None
    scores = {(name, node): score for name, node, score in SCORE.findall(result.stdout) if name in started and node != ignored}
    return facts | {f"score {name} on {node}: {score}" for (name, node), score in scores.items()}, result.stderr


def graph_facts(graph):
    """Returns the agents' actions with their parameters, and each pair of them that is ordered."""
    facts, names, inputs = set(), {}, {}
    for synapse in graph:
        action = synapse.find("action_set")[0]
        inputs[action.get("id")] = [it.get("id") for it in synapse.iterfind("inputs/trigger/*")]
        task = action.get("operation")
        if action.tag != "rsc_op" or task == "notify":
            continue
        values = action.find("attributes").attrib
        name = f"{task} {action.find('primitive').get('id')} on {action.get('on_node')}"
        if task in ("monitor", "cancel"):
            name += f" every {values.get('CRM_meta_interval', 0)}"
        else:
            names[action.get("id")] = name
        facts.add(name)
        compared = (it for it in values if it in COMPARED_META or not it.lower().startswith("crm_"))
        facts.update(f"parameter of {name}: {it}={values[it]}" for it in compared)
    for action, name in names.items():
        seen, pending = set(), list(inputs[action])
        while pending:
            if (earlier := pending.pop()) not in seen:
                seen.add(earlier)
                pending += inputs.get(earlier, [])
        facts.update(f"order {names[it]}, then {name}" for it in seen if it in names)
    return facts
