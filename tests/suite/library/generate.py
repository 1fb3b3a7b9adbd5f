#!/usr/bin/env python3
"""Prints a program that uses the whole library of a release, from its rustdoc JSON (format 57).

Run it once, at the released commit:

    RUSTC_BOOTSTRAP=1 RUSTDOCFLAGS='-Zunstable-options --output-format=json --document-hidden-items' \
        cargo doc --no-deps --lib
    cd tests/suite/library && ./generate.py ../../../target/doc *.rs > new && mv new COMMIT.rs

Each line is one check and ends with its name; ../library.rs compiles them. Lines that the given
files already have are omitted. Types of other crates are left to inference, and of hidden items
only the path is checked. A line without code names a check that could not be generated.
"""

import json
import sys
from pathlib import Path

PRELUDE = {"Option", "Result", "Vec", "String", "Box", "Clone", "Copy", "Default", "Send", "Sync", "Eq", "PartialEq", "Ord", "Into", "From"}
TRAITS = {"Clone", "Copy", "Debug", "Default", "Display", "Eq", "Error", "FromStr", "Hash", "Iterator", "Ord", "PartialEq", "Send", "Sync"}
DERIVED = "Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd"


class Unnameable(Exception):
    """A bound or signature needs a type that the library does not export."""


def kind(item):
    return next(iter(item["inner"]))


def body(item):
    return item["inner"][kind(item)]


def hidden(item):
    return {"other": "#[doc(hidden)]"} in item["attrs"]


class Library:
    """The items of all crates. An item's key is its crate and its ID."""

    def __init__(self, folder):
        self.crates = {it.stem: json.loads(it.read_text()) for it in Path(folder).glob("systole*.json")}
        self.defined = {
            (*entry["path"], entry["kind"]): (name, int(at))
            for name, crate in self.crates.items()
            for at, entry in crate["paths"].items()
            if entry["crate_id"] == 0
        }
        self.paths = sorted(self.walk(("systole", self.crates["systole"]["root"]), [], False))
        visible = [(path, key) for path, key, is_hidden in self.paths if not is_hidden]
        visible.sort(key=lambda it: (it[0][-1] == self.item(it[1])["name"], -len(it[0])))
        self.names = {key: "::".join(path) for path, key in visible}

    def item(self, key):
        return self.crates[key[0]]["index"].get(str(key[1]))

    def resolve(self, crate, at):
        entry = self.crates[crate]["paths"].get(str(at))
        if entry is None or entry["crate_id"] == 0:
            return (crate, at) if self.item((crate, at)) else None
        return self.defined.get((*entry["path"], entry["kind"]))

    def members(self, module):
        """Maps (name, is a module) to the item's key, whether it is hidden, and its re-export."""
        own, globbed = {}, {}
        for at in body(self.item(module))["items"]:
            item = self.item((module[0], at))
            use = body(item) if kind(item) == "use" else None
            key = self.resolve(module[0], use["id"]) if use else (module[0], at)
            if key is None:
                print("not resolved:", use["source"], file=sys.stderr)
            elif use and use["is_glob"]:
                for name, (inner, is_hidden, _) in self.members(key).items():
                    globbed[name] = (inner, is_hidden or hidden(item), use)
            else:
                target = self.item(key)
                name = ((use or item)["name"], kind(target) == "module")
                own[name] = (key, hidden(item) or hidden(target), use)
        return globbed | own

    def walk(self, module, path, inside_hidden):
        for (name, is_module), (key, is_hidden, _) in self.members(module).items():
            yield [*path, name], key, inside_hidden or is_hidden
            if is_module:
                yield from self.walk(key, [*path, name], inside_hidden or is_hidden)


class Check:
    """Renders one line, and collects the generic parameters that it needs."""

    def __init__(self, library, crate, *generics, own="Self"):
        self.library, self.crate, self.own = library, crate, own
        self.params, self.bounds, self.strict = [], [], False
        if isinstance(own, dict):
            self.own = self.type(own)
        for it in generics:
            for param in it["params"]:
                detail = param["kind"].get("type", {})
                if const := param["kind"].get("const"):
                    self.params.append(f"const {param['name']}: {self.type(const['type'])}")
                elif not detail.get("is_synthetic"):
                    self.declare(param["name"], detail.get("bounds", []))
            for where in it["where_predicates"]:
                if bound := where.get("bound_predicate"):
                    self.bounds.append(f"{self.type(bound['type'])}: {self.traits(bound['bounds'])}")
                else:
                    outlives = where["lifetime_predicate"]
                    self.bounds.append(f"{outlives['lifetime']}: {'+'.join(outlives['outlives'])}")

    def declare(self, name, bounds):
        self.params.append(name)
        if bounds:
            self.bounds.append(f"{name}: {self.traits(bounds)}")
        return name

    def traits(self, bounds):
        def one(bound):
            trait = bound.get("trait_bound")
            return bound["outlives"] if not trait else "?" * (trait["modifier"] == "maybe") + self.path(trait["trait"])

        before, self.strict = self.strict, True
        text = " + ".join(map(one, bounds))
        self.strict = before
        return text

    def path(self, it):
        name = self.library.names.get(self.library.resolve(self.crate, it["id"]))
        full = self.library.crates[self.crate]["paths"].get(str(it["id"]), {"path": [""]})["path"]
        if full[0] in ("std", "core", "alloc"):
            depth = 3 if full[2] in ("atomic", "mpsc", "fd") else 2
            is_bare = full[-1] in PRELUDE and full[1] not in ("io", "fmt")
            name = full[-1] if is_bare else "::".join(["std", *full[1:depth], full[-1]])
        if name is None:
            raise Unnameable
        args = it["args"] or {}
        if call := args.get("parenthesized"):
            return f"{name}({self.list(call['inputs'])})" + (f" -> {self.type(call['output'])}" if call["output"] else "")
        angle = args.get("angle_bracketed", {"args": [], "constraints": []})
        parts = [self.argument(arg) for arg in angle["args"]]
        parts += [f"{it['name']} = {self.type(it['binding']['equality']['type'])}" for it in angle["constraints"]]
        return name + (f"<{', '.join(parts)}>" if parts else "")

    def argument(self, it):
        return self.type(it["type"]) if "type" in it else it.get("lifetime") or it["const"]["expr"]

    def list(self, types):
        return ", ".join(map(self.type, types))

    def type(self, ty, is_output=False):
        try:
            return self.exact_type(ty, is_output)
        except Unnameable:
            if self.strict:
                raise
            return "_"

    def exact_type(self, ty, is_output):
        ((form, it),) = ty.items()
        match form:
            case "resolved_path" if not (is_output and "impl_trait" in json.dumps(it)):
                return self.path(it)
            case "primitive" if it != "never":
                return it
            case "generic":
                return self.own if it == "Self" else it
            case "borrowed_ref":
                lifetime = it["lifetime"] + " " if it["lifetime"] else ""
                return f"&{lifetime}{'mut ' * it['is_mutable']}{self.exact_type(it['type'], is_output)}"
            case "tuple" if not (is_output and "impl_trait" in json.dumps(it)):
                return f"({self.list(it)}{',' * (len(it) == 1)})"
            case "slice":
                return f"[{self.type(it)}]"
            case "array":
                return f"[{self.type(it['type'])}; {it['len'] if it['len'].isdigit() or len(it['len']) == 1 else '_'}]"
            case "dyn_trait":
                parts = [self.path(trait["trait"]) for trait in it["traits"]] + [it["lifetime"]]
                return f"(dyn {' + '.join(filter(None, parts))})"
            case "impl_trait" if not is_output:
                return self.declare(f"I{len(self.params)}", it)
        raise Unnameable

    def function(self, name, signature, code):
        params = sorted(self.params, key=lambda it: it[0] != "'")
        generics = f"<{', '.join(params)}>" if params else ""
        where = f" where {', '.join(self.bounds)}" if self.bounds else ""
        return f"fn {name}{generics}{signature}{where} {{ {code} }}"

    def line(self, code):
        return "async " * (".await" in code) + self.function("f", "()", code)


def call(check, path, item):
    """Calls a function, or reads a constant."""
    it = body(item)
    if kind(item) != "function":
        return check.line(f"is::<{check.type(it['type'])}>(&{path});")
    args = ", ".join(f"any::<{check.type(ty)}>()" for _, ty in it["sig"]["inputs"])
    output = check.type(it["sig"]["output"] or {"tuple": []}, True)
    kinds = [(param["name"], param["kind"]) for param in it["generics"]["params"]]
    if names := [name for name, of in kinds if "lifetime" not in of and not of.get("type", {}).get("is_synthetic")]:
        path += f"::<{', '.join(names)}>"
    return check.line(f"let _: {output} = {path}({args}){'.await' * it['header']['is_async']};")


def fields(library, key):
    """Returns the public fields of a struct or variant, and whether there are no others."""
    form = body(library.item(key))["kind"]
    ((style, it),) = form.items() if isinstance(form, dict) else [("tuple", [])]
    ids = it if style == "tuple" else it["fields"] + [None] * it["has_stripped_fields"]
    found = [library.item((key[0], at)) for at in ids if at is not None]
    return found, None not in ids and "non_exhaustive" not in library.item(key)["attrs"]


def type_checks(library, key, name):
    crate, item = key[0], library.item(key)
    generics = body(item)["generics"]
    params = ", ".join(it["name"] for it in generics["params"])
    own = name + (f"<{params}>" if params else "")
    variants = [(crate, at) for at in body(item).get("variants", [])]
    shapes = [(f"{name}::{library.item(it)['name']}", it) for it in variants] or [(name, key)]
    arms = []
    for path, shape in shapes:
        found, is_open = fields(library, shape)
        arms.append(f"{path} {{ {''.join(it['name'] + ': _, ' for it in found)}{'..' * (not is_open)}}} => {{}}")
        found = [it for it in found if not hidden(it)]
        if (found or variants) and not hidden(library.item(shape)):
            check = Check(library, crate, generics)
            pattern = "".join(f"{it['name']}: v{n}, " for n, it in enumerate(found))
            types = "".join(f"is::<{check.type(body(it))}>(v{n}); " for n, it in enumerate(found))
            yield f"fields {path}", check.line(f"if let {path} {{ {pattern}..}} = any::<&{own}>() {{ {types}}}")
    # Protobuf messages may gain optional fields.
    if (variants or is_open) and "non_exhaustive" not in item["attrs"] and not name.startswith("wire::"):
        yield f"exhaustive {name}", Check(library, crate, generics).line(f"match any::<&{own}>() {{ {' '.join(arms)} }}")
    traits = set()
    for at in body(item)["impls"]:
        block = body(library.item((crate, at)))
        if trait := block["trait"]:
            is_plain = not (params or block["is_negative"] or block["blanket_impl"] or "resolved_path" not in block["for"])
            path = library.crates[crate]["paths"].get(str(trait["id"]), {"path": [""]})["path"]
            if is_plain and path[0] == "core" and path[-1] in TRAITS:
                traits.add(Check(library, crate).path({**trait, "args": None}))
        elif not hidden(library.item((crate, at))):
            for member in (library.item((crate, it)) for it in block["items"]):
                if not hidden(member):
                    yield from member_check(library, crate, name, member, block["generics"], block["for"])
    if traits:
        yield f"traits {name}", f"fn f() where {name}: {' + '.join(sorted(traits))} {{}}"


def member_check(library, crate, owner, item, generics, own):
    label = f"method {owner}::{item['name']}" if own else f"item {owner}"
    try:
        all_generics = filter(None, [generics, body(item).get("generics")])
        check = Check(library, crate, *all_generics, own=own)
        if own == "S":
            check.params.append("S")
            check.bounds.append(f"S: {owner}")
        yield label, call(check, f"<{check.own}>::{item['name']}" if own else owner, item)
    except Unnameable:
        yield label, ""


def trait_checks(library, key, name):
    if body(library.item(key))["generics"]["params"]:
        yield f"impl {name}", ""
        return
    members = [library.item((key[0], at)) for at in body(library.item(key))["items"]]
    required = []
    for item in members:
        if kind(item) == "function" and not hidden(item):
            yield from member_check(library, key[0], name, item, None, "S")
    try:
        for item in (it for it in members if not body(it).get("has_body")):
            if kind(item) != "function":
                raise Unnameable
            check, sig = Check(library, key[0], body(item)["generics"]), body(item)["sig"]
            check.strict = True
            args = ", ".join(f"{'self' if arg == 'self' else '_'}: {check.type(ty)}" for arg, ty in sig["inputs"])
            output = check.type(sig["output"] or {"tuple": []}, True)
            required.append(check.function(item["name"], f"({args}) -> {output}", "loop {}"))
        yield f"impl {name}", f"fn f() {{ #[derive({DERIVED})] struct S; impl {name} for S {{ {' '.join(required)} }} }}"
    except Unnameable:
        yield f"impl {name}", ""


def checks(library):
    for key, name in sorted(library.names.items(), key=lambda it: it[1]):
        match kind(library.item(key)):
            case "struct" | "enum":
                yield from type_checks(library, key, name)
            case "trait":
                yield from trait_checks(library, key, name)
            case "function" | "constant" | "static":
                yield from member_check(library, key[0], name, library.item(key), None, None)


def main():
    library = Library(sys.argv[1])
    known = {line for file in sys.argv[2:] for line in Path(file).read_text().splitlines()}
    paths = sorted({"::".join(path) for path, _, _ in library.paths})
    lines = [f"use {path} as _; // path {path}" for path in paths]
    lines += [f"{code} // {label}".strip() for label, code in checks(library)]
    print("// Generated by generate.py from a release. Do not edit.")
    print(*(line for line in lines if line not in known), sep="\n")


if __name__ == "__main__":
    main()
