"""Draws configurations from the grammar of `src/core/language`, and from what only XML can express."""

import random

from .case import Case

NODES = ["h1", "h2", "h3"]
SCORES = ["inf", "-inf", "INFINITY", "-INFINITY", "+inf", "0", "7", "50", "+120", "300", "-30", "-200"]
XML_SCORES = ["INFINITY", "-INFINITY", "0", "40", "-40"]
ATTRIBUTES = {"rack": ["a", "b", "B"], "load": ["5", "10", "90", "-3"], "release": ["1.9", "1.10", "2"], "w-r1": ["15", "60"]}
# Rules see 2020-06-15 12:30 UTC, a Monday.
DATES = ["2019-12-31", "2020-06-15", "2020-06-16", '"2020-06-15 12:00:00Z"', '"2020-06-15 13:00:00 +02:00"', "2020-W25-2", "2020-160"]
DATE_SPECS = ["hours=9-16", "hours=13-23", "weekdays=1-5", "weekdays=6-7", "months=6", "monthdays=1-14", "years=2020", "weeks=25",
              "weekyears=2021"]
DURATIONS = ["years=1", "months=1", "weeks=1", "hours=13", "hours=2"]
RESOURCE_META = {
    "target-role": ["Stopped", "Started", "started"],
    "priority": ["1", "10", "INFINITY"],
    "resource-stickiness": ["0", "60", "500", "INFINITY"],
    "migration-threshold": ["1", "2"],
    "is-managed": ["false", "true"],
    "maintenance": ["true", "false"],
    "critical": ["false", "true"],
    "allow-migrate": ["true"],
    "allow-unhealthy-nodes": ["true"],
    "requires": ["nothing", "quorum"],
}
GROUP_META = {"ordered": ["false"], "collocated": ["false"]}
CLONE_META = {
    "clone-max": ["1", "2", "4"],
    "clone-node-max": ["1", "2"],
    "clone-min": ["1", "3"],
    "globally-unique": ["true", "false"],
    "interleave": ["true", "false"],
    "ordered": ["true"],
    "notify": ["true"],
}
PROMOTABLE_META = {"master-max": ["2"], "promoted-max": ["0", "2"], "master-node-max": ["1"], "target-role": ["Master", "Slave"]}
PROPERTIES = {
    "symmetric-cluster": ["false", "true", "yes"],
    "no-quorum-policy": ["ignore", "freeze", "demote", "stop"],
    "maintenance-mode": ["true", "false", "off"],
    "stop-all-resources": ["true", "false", "0"],
    "enable-startup-probes": ["false"],
    "start-failure-is-fatal": ["false"],
    "node-health-strategy": ["migrate-on-red", "only-green", "progressive"],
    "node-health-yellow": ["-70"],
    "placement-strategy": ["utilization", "balanced", "minimal"],
}


def generate(seed):
    return Generator(seed).case()


class Generator:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.route = self.pick("text", "text", "text", "xml", "cibadmin")
        self.statements = [(f"#route {self.route}",)]
        self.counts = {}
        # The ids that `$id-ref` and `@` can name, by kind.
        # crmsh finds only those of earlier statements.
        self.shared, self.newly_shared = {}, []
        self.top, self.members, self.promotable = [], [], []
        # The resources that each tag or template stands for.
        self.collections = {}
        self.has_utilization = self.chance(0.2)

    def pick(self, *choices):
        return self.random.choice(choices)

    def chance(self, probability):
        return self.random.random() < probability

    def maybe(self, probability, text):
        return text if self.chance(probability) else ""

    def times(self, *counts):
        return range(self.pick(*counts))

    def new_id(self, prefix):
        self.counts[prefix] = self.counts.get(prefix, 0) + 1
        return f"{prefix}{self.counts[prefix]}"

    def share(self, kind):
        self.newly_shared.append((kind, self.new_id(kind)))
        return self.newly_shared[-1][1]

    def reference(self, kind, probability):
        return self.pick(*self.shared[kind]) if kind in self.shared and self.chance(probability) else None

    def add(self, *parts):
        self.statements.append(tuple(" ".join(it.split()) for it in parts if it.strip()))
        while self.newly_shared:
            kind, name = self.newly_shared.pop()
            self.shared.setdefault(kind, []).append(name)

    def edit(self, probability, directive):
        if self.route != "text" and self.chance(probability):
            self.add(directive)

    def case(self):
        self.nodes()
        self.resources()
        for _ in self.times(1, 1, 2, 3):
            self.location()
        for _ in self.times(0, 0, 1, 1, 2):
            self.colocation()
        for _ in self.times(0, 1, 1, 2):
            self.order()
        for _ in self.times(0, 0, 0, 1):
            self.ticket()
        self.options()
        self.edit(0.3, f"#set .//date_spec {self.pick('moon=0-7', 'minutes=0-29', 'minutes=30', 'seconds=1-59', 'yeardays=167', 'yeardays=1')}")
        self.edit(0.3, f"#set .//duration {self.pick('days=8', 'minutes=45', 'seconds=9000')}")
        self.event()
        return Case(tuple(self.statements))

    # Rules

    def date_expression(self):
        start, end = self.pick(*DATES), self.pick(*DATES)
        spec = self.pick(*DATE_SPECS) + self.maybe(0.3, " years=2019-2020")
        duration = self.pick(*DURATIONS)
        if self.chance(0.01):
            end, spec, duration = "2020-06-15T13:00:00+02:00", "yearsdays=1-100", self.pick("monthdays=8", "weekdays=8")
        ranges = [f"in start={start} end={end}", f"in start={start} {duration}"]
        return "date " + self.pick(f"lt {end}", f"gt {start}", *ranges, f"spec {spec}", f"spec {spec}")

    def node_expression(self, in_location):
        name = self.pick("rack", "load", "release")
        value = self.pick(*ATTRIBUTES[name])
        types = {"rack": ["string:"], "load": ["number:", "string:", "integer:"], "release": ["version:", "number:", "string:"]}
        comparison = self.maybe(0.4, self.pick(*types[name])) + self.pick("eq", "ne", "lt", "gt", "lte", "gte")
        choices = [f"#uname {self.pick('eq', 'ne')} {self.pick(*NODES)}", f"{name} {comparison} {value}"] * 4
        choices += [f"defined {name}", f"not_defined {name}", self.pick("#id eq 2", "#kind eq cluster", "#is_dc eq true")]
        if in_location:
            choices.append(self.pick("rack eq param{fake}", "load gt meta{priority}"))
        return self.pick(*choices)

    def condition(self, has_node, in_location=False):
        def expression():
            return self.node_expression(in_location) if has_node and self.chance(0.8) else self.date_expression()

        return self.pick(" and ", " or ").join(expression() for _ in self.times(1, 1, 1, 2, 3))

    def set_rule(self, has_node):
        kind = "noderule" if has_node else "daterule"
        if reference := self.reference(kind, 0.3):
            return f"rule $id-ref={reference}"
        if not has_node and self.chance(0.008):
            return "rule #uname string:eq h1"
        named = f"$id={self.share(kind)}" if self.chance(0.3) else ""
        return f"rule {named} {self.maybe(0.3, '0:')} {self.condition(has_node)}"

    # Attribute sets

    def pairs(self, options, *counts):
        names = self.random.sample(sorted(options), min(self.pick(*counts), len(options)))
        return " ".join(f"{name}={self.pick(*options[name])}" for name in names)

    def sets(self, keyword, options, counts, has_node=False, kind=None):
        """Returns several sets. They draw from the same few names, so that their precedence matters."""
        kind = kind or keyword
        options = {name: options[name] for name in self.random.sample(sorted(options), min(2, len(options)))}
        found = []
        for _ in self.times(*counts):
            if reference := self.reference(kind, 0.15):
                found.append(f"{keyword} $id-ref={reference}")
                continue
            named = f"$id={self.share(kind)}" if self.chance(0.25) else ""
            score = self.maybe(0.4, self.pick("1:", "2:", "30:", "INFINITY:", "-1:"))
            rules = " ".join(self.set_rule(has_node) for _ in range(self.chance(0.3) * (1 + self.chance(0.004))))
            pairs = self.pairs(options, 1, 2)
            if keyword == "params" and (reference := self.reference("value", 0.3)):
                pairs = f"@{reference}{self.maybe(0.5, ':envfile')}"
            elif keyword == "params" and self.chance(0.15):
                pairs = f"${self.share('value')}:{pairs}"
            found.append(f"{keyword} {named} {score} {rules} {pairs}")
        return found

    # Nodes and resources

    def nodes(self):
        for number, name in enumerate(NODES, 1):
            parts = [f"attributes {self.pairs(ATTRIBUTES, 2, 3, 4)}"]
            extra = self.pick(ATTRIBUTES, ATTRIBUTES, {"standby": ["on", "off"], "maintenance": ["true", "false"]})
            parts += self.sets("attributes", extra, [0, 0, 0, 0, 1])
            if self.has_utilization:
                parts += self.sets("utilization", {"cpu": "2346", "memory": "48"}, [1, 1, 2], kind="capacity")
            self.add(self.pick(f"node {number}: {name}", f"node $id={number} {name}") + self.maybe(0.1, ":member"), *parts)
            if self.chance(0.1):
                self.add(f"#attribute {name} {self.pick('#health-disk=red', '#health-disk=yellow', 'load=40')}")
        self.edit(0.03, f"#set .//node[@uname='h3'] {self.pick('type=ping', 'score=100')}")

    def operations(self, is_stateful):
        if not is_stateful and (reference := self.reference("operations", 0.3)):
            return [f"operations $id-ref={reference}"]
        named = f"operations $id={self.share('operations')}" if not is_stateful and self.chance(0.1) else ""
        options = {"timeout": ["30", "45s", "2min"], "on-fail": ["restart", "stop", "block", "standby"], "start-delay": ["5s"],
                   "enabled": ["false", "true"]}
        monitor = f"{named} op monitor interval={self.pick('10', '10s', '10000ms')} {self.pairs(options, 0, 1, 2)}"
        monitor += self.maybe(0.1, " OCF_CHECK_LEVEL=10")
        if self.chance(0.15):
            monitor += " " + " ".join(self.sets("op_params", {"depth": "12"}, [1, 2], has_node=True))
        if self.chance(0.1):
            monitor += " " + " ".join(self.sets("op_meta", {"timeout": ["33s", "44s"]}, [1, 2]))
        role = self.pick("Master", "Promoted") if is_stateful else "Stopped"
        others = [self.maybe(0.8 if is_stateful else 0.1, f"op monitor interval=11s role={role}")]
        return [monitor, *others, self.maybe(0.2, f"op {self.pick('start', 'stop')} {self.maybe(0.5, 'interval=0')} timeout=70s")]

    def resource_parts(self, is_stateful):
        parameters = {"envfile": ["/run/a", "/run/b"]} if is_stateful else {"fake": ["a", "b", '"x y"']}
        parts = [self.maybe(0.05, 'description="a resource"')]
        parts += self.sets("params", parameters, [0, 0, 1, 2, 3], has_node=True)
        parts += self.sets("meta", RESOURCE_META, [0, 0, 0, 1, 2])
        if self.has_utilization:
            parts += self.sets("utilization", {"cpu": "123", "memory": "14"}, [0, 1, 1, 2])
        return parts + (self.operations(is_stateful) if self.chance(0.6) else [])

    def primitive(self, is_stateful=False, template=None):
        name = self.new_id("r")
        agent = f"@{template}" if template else f"ocf:pacemaker:{'Stateful' if is_stateful else 'Dummy'}"
        self.add(f"primitive {name} {agent}", *self.resource_parts(is_stateful))
        if is_stateful:
            for node in self.random.sample(NODES, self.pick(2, 3)):
                self.add(f"#attribute {node} master-{name}={self.pick(5, 10, 100)}")
        return name

    def group(self, is_stateful=False):
        members = [self.primitive(is_stateful) for _ in self.times(1, 2, 2, 3)]
        name = self.new_id("g")
        parts = self.sets("meta", RESOURCE_META | GROUP_META, [0, 0, 1, 2], kind="groupmeta")
        self.add(f"group {name} {' '.join(members)}", *parts, self.maybe(0.1 * (not is_stateful), "params fake=group"))
        return name, members

    def clone(self, is_promotable):
        child = self.group(is_promotable)[0] if self.chance(0.2) else self.primitive(is_promotable)
        name = self.new_id("c")
        is_ms = is_promotable and self.chance(0.5)
        options = RESOURCE_META if self.chance(0.2) else CLONE_META | (PROMOTABLE_META if is_promotable else {})
        head = f"{'ms' if is_ms else 'clone'} {name} {child}" + " meta promotable=true" * (is_promotable and not is_ms)
        self.add(head, *self.sets("meta", options, [0, 1, 1, 2], kind="clonemeta"))
        self.promotable += [name] * is_promotable
        if self.chance(0.05):
            self.members.append(child)
        return name

    def resources(self):
        template = None
        if self.chance(0.25):
            template = self.new_id("template")
            self.add(f"rsc_template {template} ocf:pacemaker:Dummy", *self.resource_parts(False))
            self.collections[template] = ["r1", "r2"]
        self.top = [self.primitive(template=template), self.primitive(template=self.pick(template, None))]
        for _ in self.times(1, 2, 2):
            kind = self.pick("primitive", "primitive", "group", "clone", "promotable")
            if kind == "group":
                name, members = self.group()
                self.members += members
            else:
                name = self.primitive() if kind == "primitive" else self.clone(kind == "promotable")
            self.top.append(name)
        if self.chance(0.25):
            name = self.new_id("tag")
            self.collections[name] = self.random.sample(self.top, 2)
            self.add(f"tag {name}{self.pick('', ':')} {' '.join(self.collections[name])}")

    # Constraints

    def targets(self, count):
        pool = self.top + [it for it in self.members if self.chance(0.3)]
        chosen = self.random.sample(pool, min(count, len(pool)))
        if self.collections and self.chance(0.3):
            # Pacemaker 2.1 aborts if a resource is ordered after itself.
            collection = self.pick(*sorted(self.collections))
            chosen = [it for it in pool if it not in self.collections[collection]][: count - 1]
            chosen.insert(self.random.randrange(len(chosen) + 1), collection)
        return chosen

    def role(self, name):
        if name in self.promotable:
            return self.maybe(0.7, self.pick("Master", "Promoted", "Master", "Slave", "Unpromoted", "Started"))
        return self.maybe(0.1, "Started")

    def with_role(self, name):
        return f"{name}:{self.role(name)}".rstrip(":")

    def with_action(self, name):
        actions = ["promote", "promote", "start", "demote"] if name in self.promotable else ["start", "start", "stop"]
        return name + self.maybe(0.7 if name in self.promotable else 0.2, ":" + self.pick(*actions))

    def resource_sets(self, decorate):
        names = [decorate(it) for it in self.targets(self.pick(3, 3, 4))]
        found = []
        while names:
            count = self.pick(1, 2, 2, 3)
            members, names = " ".join(names[:count]), names[count:]
            option = self.maybe(0.25, self.pick("sequential=true", "sequential=false", "require-all=false", "require-all=true"))
            found.append(self.pick(members, members, f"( {members} {option} )", f"[ {members} {option} ]"))
        return " ".join(found)

    def location_rule(self, target):
        if reference := self.reference("placerule", 0.15):
            return f"rule $id-ref={reference}"
        named = f"$id={self.share('placerule')}" if self.chance(0.2) else ""
        role = self.maybe(0.8 if target in self.promotable else 0.2, self.role(target))
        body = f"{self.maybe(0.95, self.pick(*SCORES) + ':')} {self.condition(True, True)}"
        if self.chance(0.1):
            weight = "w-%0" if target.startswith("/") else "w-r1"
            body = self.pick("load: defined load", "load: defined load", f"{weight}: {self.condition(True, True)}")
        return f"rule {named} {role and '$role=' + role} {body}"

    def location(self):
        name = self.new_id("loc")
        target = self.targets(1)[0]
        if self.chance(0.15):
            target = self.pick("/r.*/", "/^r[12]$/", "/!^r1/", "/^(r|g)1/", "/c|g/", "/r[[:digit:]]/")
        elif self.chance(0.15):
            target = "{ " + self.resource_sets(self.with_role) + " }"
        role = self.maybe(0.5 * (target[0] != "{"), self.role(target))
        discovery = self.maybe(0.15, "resource-discovery=" + self.pick("never", "exclusive", "always"))
        head = f"location {name} {target} {discovery} {role and 'role=' + role}"
        path = f".//*[@id='{name}']"
        if self.chance(0.35):
            self.add(f"{head} {self.pick(*SCORES)}: {self.pick(*NODES)}")
        else:
            self.add(f"{head} {self.location_rule(target)}", *(self.location_rule(target) for _ in self.times(0, 0, 1, 2)))
            inner = "".join(f'<expression id="{name}-{it}" attribute="#uname" operation="eq" value="{it}"/>' for it in NODES[1:])
            self.edit(0.3, f'#add {path}/rule[@id] <rule id="{name}-inner" score="0" boolean-op="or">{inner}</rule>')
        if target.startswith("{"):
            self.edit(0.3, f"#set {path}/resource_set score={self.pick(*XML_SCORES)}")
        self.lifetime(name)

    def lifetime(self, name):
        end = f'<date_expression id="{name}-end" operation="lt" end="{self.pick(2019, 2021)}-01-01"/>'
        self.edit(0.05, f"#add .//*[@id='{name}'] <lifetime><rule id=\"{name}-life\" score=\"0\">{end}</rule></lifetime>")

    def colocation(self):
        name = self.new_id("col")
        has_sets = self.chance(0.35)
        members = self.resource_sets(self.with_role) if has_sets else " ".join(map(self.with_role, self.targets(2)))
        score = self.pick("inf", "inf", "inf", *SCORES)
        self.add(f"colocation {name} {score}: {members}", self.maybe(0.04 if has_sets else 0.25, "node-attribute=rack"))
        path = f".//*[@id='{name}']"
        self.edit(0.2, f"#set {path} influence={self.pick('true', 'false')}")
        if has_sets:
            self.edit(0.4, f"#set {path}/resource_set {self.pick('ordering=listed', 'ordering=group', 'score=INFINITY', 'score=-40')}")
        else:
            self.edit(0.02, f"#set {path} {self.pick('rsc-instance', 'with-rsc-instance')}=1")
            self.lifetime(name)

    def order(self):
        name = self.new_id("ord")
        has_sets = self.chance(0.4)
        members = self.resource_sets(self.with_action) if has_sets else " ".join(map(self.with_action, self.targets(2)))
        kind = self.pick("Mandatory:", "Mandatory:", "Optional:", "Serialize:", "inf:", "0:", "100:", "")
        self.add(f"order {name} {kind} {members}", self.maybe(0.3, "symmetrical=" + self.pick("false", "false", "true")))
        path = f".//*[@id='{name}']"
        if has_sets:
            self.edit(0.4, f"#set {path}/resource_set {self.pick('kind=Optional', 'kind=Serialize', 'sequential=true', 'score=0')}")
        else:
            self.edit(0.15, f"#set {path} require-all=false")
            self.lifetime(name)
        if not kind:
            self.edit(0.5, f"#set {path} score={self.pick(*XML_SCORES)}")

    def ticket(self):
        members = " ".join(map(self.with_role, self.targets(self.pick(1, 1, 2, 3))))
        policy = self.maybe(0.7, "loss-policy=" + self.pick("stop", "demote", "freeze", "fence"))
        self.add(f"rsc_ticket {self.new_id('ticket')} site: {members}", policy)
        if self.chance(0.7):
            self.add("#grant site")

    # Options, defaults and the event

    def option_set(self, keyword, options):
        name = self.new_id(keyword.replace("_", ""))
        self.add(f"{keyword} $id={name} {self.set_rule(False) if self.chance(0.6) else ''} {self.pairs(options, 1, 2)}")
        self.edit(0.5, f"#set .//*[@id='{name}'] score={self.pick(*XML_SCORES)}")

    def default_by_expression(self, section, pair, *expressions):
        name, value = pair.split("=")
        rule = f'<rule id="{section}-rule" score="INFINITY">{self.pick(*expressions)}</rule>'
        nvpair = f'<nvpair id="{section}-pair" name="{name}" value="{value}"/>'
        self.edit(0.25, f'#add .//{section} <meta_attributes id="{section}-set" score="5">{rule}{nvpair}</meta_attributes>')

    def options(self):
        strategy = "placement-strategy=" + self.pick(*PROPERTIES["placement-strategy"])
        others = {name: values for name, values in PROPERTIES.items() if name != "placement-strategy"}
        self.add("property stonith-enabled=false", strategy * self.has_utilization, self.pairs(others, 0, 0, 1))
        if self.chance(0.15):
            self.option_set("property", PROPERTIES)
        if self.chance(0.25):
            self.add(f"rsc_defaults {self.pairs(RESOURCE_META, 1, 2)}")
        if self.chance(0.2):
            self.option_set("rsc_defaults", RESOURCE_META)
        operation = {"timeout": ["50s", "90"], "on-fail": ["restart", "block"], "record-pending": ["false"]}
        if self.chance(0.25):
            self.add(f"op_defaults {self.pairs(operation, 1, 2)}")
        if self.chance(0.2):
            self.option_set("op_defaults", operation)
        agent = f'class="ocf" provider="pacemaker" type="{self.pick("Dummy", "Stateful")}"'
        pair = self.pick("target-role=Stopped", "resource-stickiness=900")
        self.default_by_expression("rsc_defaults", pair, f'<rsc_expression id="rsc-agent" {agent}/>')
        operations = [f'<op_expression id="op-name" {it}/>' for it in ['name="start"', 'name="monitor" interval="10s"']]
        self.default_by_expression("op_defaults", "timeout=77s", f'<rsc_expression id="op-agent" {agent}/>', *operations)

    def event(self):
        node = self.pick(*NODES)
        events = [f"standby {node}", f"standby {node}", f"return {node}", f"return {node}", f"fail {self.pick(*self.top[:2])}"]
        events += [f"fail {self.pick(*self.top[:2])}", self.pick(f"down {node}", "quorum lost")]
        self.add("#event " + self.pick(*events, *["revoke site"] * 8 * ("ticket" in self.counts)))
