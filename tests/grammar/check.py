"""Decides whether Systole treats one case as crmsh and Pacemaker do."""

import json
import re
import subprocess
import xml.etree.ElementTree as ET
from dataclasses import dataclass

from ..support.namespaces import ENVIRONMENT
from .known import CONDITIONAL, DOCUMENTED, REFUSALS, WITHOUT_EFFECT
from .load import Crmsh, Rejected, apply_edits, load_into_new_cluster
from .schedule import PACEMAKER, apply_event, first_status, simulate, write_cib

AGREES, REPORTED, LISTED, NO_ORACLE, DIFFERS = "agrees", "reported", "differs as listed", "no oracle", "DIFFERS"
SCHEDULERS_DIFFER = "the schedulers differ"


@dataclass
class Verdict:
    kind: str
    cause: str = ""
    detail: str = ""
    # Systole's warnings, or its refusal.
    report: str = ""
    # The change between Pacemaker 2.1 and 3.0 that `systole watch` names.
    known_change: str = ""


class Checker:
    def __init__(self, program, folder):
        self.program, self.folder, self.crmsh = program, folder, Crmsh(folder)

    def check(self, case):
        """An explanation covers only the parts that it names: the case must agree without them."""
        verdict = self.compare(case)
        if verdict.kind != DIFFERS:
            return verdict
        for explanation, rest in explanations(case, verdict):
            if rest != case:
                remainder = self.check(rest)
                return explanation if remainder.kind == AGREES else remainder
        return Verdict(LISTED, verdict.known_change, verdict.detail) if verdict.known_change else verdict

    def compare(self, case):
        try:
            theirs = self.crmsh.load(case.text())
        except Rejected as error:
            return Verdict(NO_ORACLE, "crmsh rejects it", str(error))
        apply_edits(theirs, case)
        texts = {"text": case.text(), "xml": ET.tostring(theirs, "unicode"), "cibadmin": ET.tostring(theirs[0], "unicode")}
        try:
            ours, report = load_into_new_cluster(self.program, self.folder, case.route, texts[case.route])
        except Rejected as error:
            return Verdict(DIFFERS, "refused without naming the element", str(error), str(error))
        try:
            rounds = self.run_pacemaker(case, theirs)
        except Rejected as error:
            if "validity error" in str(error):
                forbidden = Verdict(DIFFERS, "accepted, although Pacemaker's schema forbids it", str(error), report)
                return self.check_settings_without_effect(case, report) or forbidden
            return Verdict(NO_ORACLE, "crm_simulate fails", str(error))
        verdict = self.compare_rounds(rounds, ours)
        if verdict.kind == AGREES:
            return self.check_settings_without_effect(case, report) or verdict
        verdict.report = report
        return verdict

    def run_pacemaker(self, case, cib):
        """Returns the input file, facts and warnings of the first transition, and of the one after the event."""
        given, after = self.folder / "given.xml", self.folder / "after.xml"
        rounds, status = [], first_status(case)
        for event in [None, *case.directives("#event")]:
            options = apply_event(status, *event[1:]) if event else []
            write_cib(given, cib, status)
            saved = self.folder / f"round-{len(rounds)}.xml"
            options += ["--simulate", "--save-input", saved, "--save-output", after]
            rounds.append((saved, *simulate(PACEMAKER, given, *options)))
            status = ET.parse(after).find("status")
        return rounds

    def compare_rounds(self, rounds, ours):
        systole, path = [self.program, "simulate"], self.folder / "ours.xml"
        for saved, expected, warnings in rounds:
            root = ET.parse(saved).getroot()
            write_cib(path, ours, root.find("status"), root.get("have-quorum"))
            found = simulate(systole, path, "--run")[0]
            if found == expected:
                continue
            sides = {"Pacemaker": expected - found, "Systole": found - expected}
            lines = [f"only {side}: {it}" for side, facts in sides.items() for it in sorted(facts, key=lambda it: (len(it), it))[:10]]
            detail = "\n".join([saved.stem, *lines, warnings])
            # On Pacemaker's own CIB, only the schedulers can differ.
            if simulate(systole, saved, "--run")[0] != found:
                return Verdict(DIFFERS, "the stored configuration has another effect", detail)
            watch = self.systole("crm", "watch", "--once", "--scores", "--json", "--file", saved)
            change = json.loads(watch.stdout.splitlines()[0])["known_change"] if watch.returncode == 2 else ""
            return Verdict(DIFFERS, SCHEDULERS_DIFFER, detail, known_change=change)
        return Verdict(AGREES)

    def check_settings_without_effect(self, case, report):
        """Agreement proves nothing about a setting that both ignore. Returns None if the case has none."""
        lines = [" ".join(parts) for parts in case.statements]
        words = [word for pattern, word in WITHOUT_EFFECT if any(re.search(pattern, line) for line in lines)]
        if not words:
            return None
        stored = self.folder / "stored.xml"
        for command in [("crm", "--cib", stored, "configure", "verify"), ("crm_verify", "--verbose", "--xml-file", stored)]:
            result = self.systole(*command)
            report += result.stdout + result.stderr
        if silent := [it for it in words if it not in report]:
            return Verdict(DIFFERS, f"accepted without an effect or a warning: {silent[0]}")
        return Verdict(REPORTED, f"a setting without effect: {words[0]}")

    def systole(self, *arguments):
        return subprocess.run([self.program, *arguments], check=False, capture_output=True, text=True, env=ENVIRONMENT, timeout=120)


def explanations(case, verdict):
    """Yields the possible explanations of a difference, each with the case that lacks the parts to which it applies."""
    for page, phrase, pattern, symptom in CONDITIONAL:
        if re.search(symptom, f"{verdict.cause}\n{verdict.detail}"):
            yield Verdict(LISTED, f"{phrase} ({page})"), case.without(re.compile(pattern).search)
    if verdict.cause == SCHEDULERS_DIFFER:
        for page, phrase, pattern in DOCUMENTED:
            yield Verdict(LISTED, f"{phrase} ({page})"), case.without(re.compile(pattern).search)
        if "colocation" in verdict.known_change:
            yield Verdict(LISTED, verdict.known_change), case.without(re.compile("colocation ").match)
    # A syntax error quotes three lines, and marks the one that it is about.
    report = re.sub(r"\n +,-\[\d+:\d+\]\n(?:.*\n)?? *\d+ \| \S+ (\S+).*\n +:", r" in \1\n", verdict.report)
    for line in report.splitlines():
        explanation = Verdict(REPORTED, re.sub(r"<[^>]*>:? |\S*\d\S* ?", "", line.strip())[:70], line)
        if patterns := [pattern for message, pattern in REFUSALS if message in line]:
            yield explanation, case.without(re.compile(patterns[0]).search)
        elif not re.match(r"changed:| *\d+ \|", line) and "has no parameter" not in line:
            yield explanation, case.without_ids(case.ids() & set(re.findall(r"[a-z]+\d+", line)))
