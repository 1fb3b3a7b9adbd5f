use crate::blocks::{IncludedFile, Item, SourceLocation, read};

fn no_includes(_: &str, _: &str) -> Result<Vec<IncludedFile>, String> {
    Ok(Vec::new())
}

/// Renders a tree as indented lines.
fn lines(items: &[Item], depth: usize, out: &mut Vec<String>) {
    for item in items {
        out.push(format!("{}{}", " ".repeat(depth), item.text()));
        lines(item.block.as_deref().unwrap_or_default(), depth + 1, out);
    }
}

fn expand(text: &str) -> Vec<String> {
    let tree = read(
        "lb/k.conf",
        text,
        Some("lb1.example.org"),
        &no_includes,
        &|_| None,
    )
    .expect("the text parses");
    let mut out = Vec::new();
    lines(&tree.items, 0, &mut out);
    out
}

fn error_text(text: &str) -> String {
    let error =
        read("k", text, Some("lb1"), &no_includes, &|_| None).expect_err("the text is rejected");
    assert!(error.cure.is_some(), "{error}");
    error.to_string()
}

/// The expected results are keepalived's.
#[test]
fn line_is_repeated_for_each_value() {
    for (text, expected) in [
        ("~SEQ(A,3) a${A}", "a1 a2 a3"),
        ("~SEQ(A,-2) a${A}", "a-1 a-2"),
        ("~SEQ(A, 5, 3) a${A}", "a5 a4 a3"),
        ("~SEQ(A,5,-2,1) a${A}", "a5 a3 a1"),
        ("~SEQ(A,0,2,5) a${A}", "a0 a2 a4"),
        ("~SEQ(A,010,011) a${A}", "a8 a9"),
        ("~SEQ(A,7,7) a${A}", "a7"),
        ("~SEQx(A,0x90,0x10,0xb0) a${A}", "a90 aa0 ab0"),
        ("~LST(A, x,y , z) a${A}", "ax ay az"),
        ("~LST({A, B},{1,2},{3, 4}) a${A}-${B}", "a1-2 a3-4"),
        ("~SEQ(A,1,2) ~LST(B,x,y) a${A}${B}", "a1x a1y a2x a2y"),
        ("~LST(A,lb1,lb2) @${A} a${A}", ""),
        ("@lb1 ~SEQ(A,2) a${A}", "a1 a2"),
        ("@lb2 ~SEQ(A,2) a${A}", ""),
    ] {
        assert_eq!(expand(text).join(" "), expected, "{text}");
    }
}

#[test]
fn multi_line_variable_expands_to_lines() {
    let text = "$RS= \\\n server ${N}.${M} { \\\n  weight 1 \\\n }\n\
                $VS= \\\n virtual $N { \\\n $M=1 \\\n $RS \\\n $M=2 \\\n $RS \\\n }\n\
                ~SEQ(N,1,2) $VS\nlast\n";
    let one = |n: u32| {
        [
            format!("virtual {n}"),
            format!(" server {n}.1"),
            "  weight 1".to_owned(),
            format!(" server {n}.2"),
            "  weight 1".to_owned(),
        ]
    };
    let all: Vec<String> = one(1)
        .into_iter()
        .chain(one(2))
        .chain(["last".to_owned()])
        .collect();
    assert_eq!(expand(text), all);
    // A blank line ends a definition; elsewhere a trailing \ is ignored.
    assert_eq!(
        expand("$A= \\\n one \\\n\nb \\\nc\n$A\n"),
        ["b", "c", "one"]
    );
}

#[test]
fn variables_are_resolved_on_use() {
    let text = "$A=10.${B}.1\n$B=1\nx ${A}/24\n$B=2\nx ${A}/24\n$IF=@lb2\n$IF never\ny $B.5 $NOPE ${B}\"${B} c\"\n";
    assert_eq!(
        expand(text),
        ["x 10.1.1/24", "x 10.2.1/24", "y $B.5 $NOPE 2 \"2 c\""]
    );
    let builtins =
        "a ${_PWD}/x\nb ${_INSTANCE}\nc ${_HASH}${_BANG}d\ne ${_RANDOM 7 7}\n$_PWD=own\n${_PWD}\n";
    assert_eq!(
        expand(builtins),
        ["a /etc/keepalived/lb/x", "b lb1", "c #!d", "e 7", "own"]
    );
    let tree = read(
        "/k/a.conf",
        "a ${_PWD}\nb ${_PWD}\n",
        None,
        &no_includes,
        &|_| None,
    )
    .expect("the text parses");
    assert_eq!(
        tree.folders,
        [(SourceLocation::new("/k/a.conf", 1), "/k".to_owned())]
    );
    let random = expand("a ${_RANDOM 10 20}");
    let number: u32 = random[0][2..].parse().expect("a number");
    assert!((10..=20).contains(&number), "{number}");
    assert_eq!(random, expand("a ${_RANDOM 10 20}"));
}

#[test]
fn rejects_invalid_or_excessive_expansion() {
    for (text, expected) in [
        (
            "~SEQ(A,1,70000) a",
            "k:1: ~SEQ(...): range 1 to 70000 has too many values",
        ),
        (
            "~SEQ(A,1,-1,3) a",
            "k:1: ~SEQ(...): step -1 does not lead from 1 to 3",
        ),
        ("~SEQ(A,1,0,3) a", "k:1: ~SEQ(...): step 0 does not lead"),
        ("~SEQ(A,one) a", "k:1: ~SEQ(...): \"one\" is not a number"),
        ("~SEQ(A,1 a", "k:1: ~SEQ(...): missing )"),
        ("~LST(A) a", "k:1: ~LST(...): invalid number of values: 0"),
        (
            "~LST({A,B},{1}) a",
            "k:1: ~LST(...): expected 2 values, but got \"1\"",
        ),
        ("~FILE(A) a", "k:1: ~FILE(...)"),
        (
            "\n~SEQ(A,300) ~SEQ(B,300) a",
            "k:2: variables and sequences expand to more than",
        ),
        ("$A=$A\n$A", "k:2: the line gets too long"),
        ("$A=b \\\n$A\n$A", "k:3: variables and sequences"),
        (
            "$A=${B}${B}\n$B=${C}${C}\n$C=${A}x\n$A",
            "k:4: the line gets too long",
        ),
    ] {
        let message = error_text(text);
        assert!(message.starts_with(expected), "{message}");
    }
}
