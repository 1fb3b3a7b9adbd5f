"""A generated configuration, its text form, and the smaller cases that it contains."""

import re
from dataclasses import dataclass

# A word that can be an id.
WORD = re.compile(r"[\w-]+")
# The statements whose second word is an id that others can refer to.
NAMED = {"primitive", "rsc_template", "group", "clone", "ms", "tag", "location", "colocation", "order", "rsc_ticket"}
# What shrinking first tries to remove at once.
KINDS = ["#event", "op |operations", "params", "meta", "utilization|attributes", "order|rsc_ticket|#grant", "colocation", "location",
         "rsc_defaults|op_defaults", "#set|#add", "group|clone|ms|tag", "#attribute"]


@dataclass(frozen=True)
class Case:
    """Statements in crm syntax. Each is a head, followed by parts that can be left out.

    Statements that begin with # direct the test:

    #route text|xml|cibadmin   Systole loads the text; or the XML that crmsh made of it, with `crm` or `cibadmin`
    #set PATH NAME=VALUE       changes an attribute of that XML
    #add PATH XML              appends an element to it
    #attribute NODE NAME=VALUE a transient node attribute
    #grant TICKET              a granted ticket
    #event KIND ARGUMENT       what happens after the first transition
    """

    statements: tuple[tuple[str, ...], ...]

    @staticmethod
    def parse(text):
        lines = text.replace(" \\\n    ", "\0").splitlines()
        return Case(tuple(tuple(line.split("\0")) for line in lines if line))

    def __str__(self):
        return "".join(" \\\n    ".join(parts) + "\n" for parts in self.statements)

    def text(self):
        """Returns the configuration without the directives."""
        return "".join(" ".join(parts) + "\n" for parts in self.statements if not parts[0].startswith("#"))

    def directives(self, *keywords):
        """Returns the directives with these keywords, each split into the keyword and up to two arguments."""
        split = (parts[0].split(" ", 2) for parts in self.statements)
        return [words for words in split if words[0] in keywords]

    @property
    def route(self):
        return self.directives("#route")[0][1]

    def ids(self):
        heads = (parts[0].split() for parts in self.statements)
        return {words[1].rstrip(":") for words in heads if words[0] in NAMED} | defined_ids(str(self))

    def without(self, is_unwanted):
        """Removes the heads and parts that match, and whatever refers to an id that they define."""
        kept = (parts for parts in self.statements if not is_unwanted(parts[0]))
        smaller = Case(tuple(tuple(it for it in parts if not is_unwanted(it)) for parts in kept))
        return smaller.without_ids(self.ids() - smaller.ids())

    def without_ids(self, ids):
        return self.without(lambda part: not ids.isdisjoint(WORD.findall(part))) if ids else self

    def reduced(self, index, part):
        """Removes one part, or for part 0 the whole statement."""
        parts = self.statements[index]
        rest = (parts[:part] + parts[part + 1 :],) if part else ()
        smaller = Case(self.statements[:index] + rest + self.statements[index + 1 :])
        return smaller.without_ids(self.ids() - smaller.ids())


def defined_ids(text):
    return set(re.findall(r"\$id=([\w-]+)", text) + re.findall(r"\$([\w-]+):", text))


def shrink(case, fails):
    """Removes all parts of a kind, then statements, and then single parts, as long as the case fails."""
    for kind in KINDS:
        smaller = case.without(re.compile(kind).match)
        case = smaller if smaller != case and fails(smaller) else case
    for whole in (True, False):
        for index in reversed(range(len(case.statements))):
            count = len(case.statements[index]) if index < len(case.statements) else 0
            for part in range(min(count, 1)) if whole else range(count - 1, 0, -1):
                if index >= len(case.statements) or part >= len(case.statements[index]):
                    continue
                if not case.statements[index][0].startswith(("#route", "node ", "property ")) or part:
                    smaller = case.reduced(index, part)
                    case = smaller if fails(smaller) else case
    return case
