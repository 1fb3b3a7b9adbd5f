"""The differences that the manual lists, and the settings that have no effect in Pacemaker either."""

# Where the scheduler of Pacemaker 2.1 differs, beside the changes that `systole watch` names: the page, a phrase on it,
# and a pattern for the parts that cause the difference.
DOCUMENTED = [
    ("rules/input.md", "a time that is directly followed by its offset", r"\d\+02:00"),
    ("rules/input.md", "with `clone-node-max` above 1", r"clone-node-max=2"),
    ("rules/input.md", "several blocks of meta-attributes of one operation", r"op_meta .* op_meta "),
    ("rules/input.md", "`lifetime` of a colocation or an ordering", r"'(col|ord)\d+'\] <lifetime>"),
    ("rules/input.md", "a rule reference inside a clone or a template", r"^(?!location|rule).* rule \$id-ref="),
    ("rules/placement.md", "`role` Started or Unpromoted on a location rule", r"\$role=(Started|Slave|Unpromoted)"),
    # `systole watch` does not see through tags and templates.
    ("rules/placement.md", "preferences along chains", r"^colocation .*(tag|template)"),
    ("rules/placement.md", "`role` of a location constraint or its set, beside a rule", r"^location .*( role=|\d:)(Master|Promoted).* rule "),
    ("rules/actions.md", "the second in the document is lost", r"kind=Serialize"),
    ("rules/actions.md", "ordered sets with different actions", r"^order (?=.*([(\[]|(\b[a-z]+\d\S* .*){3}[a-z]\d|tag|template)).*:(stop|demote)"),
    ("rules/placement.md", "`score-attribute` on a node without that attribute", r" (w-\S+:|load: (?!defined load( |$)))"),
]
# Differences that apply only if the cause and details of the verdict match the last pattern.
CONDITIONAL = [
    ("design/policy.md", "An action that waits for an unrunnable one is omitted", r"^order ", "invalid transition"),
    ("design/policy.md", "An unmanaged clone promotes no further", r"is-managed=true|maintenance=false", "invalid transition"),
    # `systole watch` does not see through tags and templates.
    ("rules/placement.md", "a location rule on a node that can run nothing", r"^location \S+ (tag|template).* rule .* or ",
     r"only Pacemaker: score \S+ on \w+: -INFINITY"),
    ("reference/compatibility.md", "it moves fewer clone instances when a node returns", r"#event return",
     r"(?s)^the schedulers differ.*Pacemaker: stop (\w+ on \w+)\n.*Pacemaker: start \1\n"),
    ("reference/compatibility.md", "in brackets with several roles or actions",
     r"[(\[] [^)\]]*:[^)\]]* (sequential|require-all)=", "^the stored configuration"),
]
# Refusals that name an element inside an object, and a pattern for the parts that they are about.
REFUSALS = [
    ("attribute moon is not", r" moon="),
    ("<lifetime>", r"<lifetime>"),
    ("has 2 rules", r"^(?!location).*rule .* rule "),
]
# Systole must refuse these, or warn about them in the load, `crm configure verify` or `crm_verify`: a pattern for the parts, and a
# word that the message must have.
WITHOUT_EFFECT = [
    (r"yearsdays=", "yearsdays"),
    (r" start=(\"[^\"]*\"|\S+) (monthdays|weekdays)=", "days"),
    (r"rule #uname string:eq", "#uname"),
    (r"rsc-instance=", "rsc-instance"),
    (r"^colocation \S+ \S+ (?!\S+ \S+ node-attribute).*node-attribute=|^colocation .*(tag|template).*node-attribute=", "node-attribute"),
]
