//! `crm_standby` and `crm_failcount`: shortcuts for the two most commonly used node attributes.

use crate::{
    failure::Failure,
    ops::{fail_count::FailCountSelector, node::local_node, object},
    terms::span,
    tools::{
        attribute::{self, AttributeAction},
        option_scope::warn_about_unused,
        options::{OptionParser, help, version},
        tool::Tool,
    },
};

const STANDBY_OPTIONS: &[(char, &str, bool)] = &[
    ('?', "help", false),
    ('h', "help", false),
    ('$', "version", false),
    ('V', "verbose", false),
    ('q', "quiet", false),
    ('Q', "quiet", false),
    ('G', "query", false),
    ('v', "update", true),
    ('D', "delete", false),
    ('N', "node", true),
    ('U', "uname", true),
    ('l', "lifetime", true),
    ('i', "id", true),
];

/// `crm_standby`.
pub fn run(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    let mut parser = OptionParser::new(STANDBY_OPTIONS, args);
    let (mut node, mut lifetime, mut id) = (None, None, None);
    let (mut action, mut quiet) = (AttributeAction::Query, false);
    while let Some((option, given)) = parser.next()? {
        match option {
            "help" => {
                let what = "query, set or end the standby mode of a node";
                return help(tool, "crm_standby", what, STANDBY_OPTIONS);
            }
            "version" => return version(tool),
            "quiet" => quiet = true,
            "query" => action = AttributeAction::Query,
            "update" => action = AttributeAction::Update(given),
            "delete" => action = AttributeAction::Delete,
            "node" | "uname" => node = Some(given),
            "lifetime" => lifetime = Some(given),
            "id" => id = Some(given),
            _ => {}
        }
    }
    let query = action == AttributeAction::Query;
    // The argument is probably a node name, and ignoring it would change the local node instead.
    if let Some(word) = parser.free.first().filter(|_| node.is_none() && !query)
        && local_node(&mut *tool.access).ok().as_ref() != Some(word)
    {
        return Err(Failure::usage(format!("unexpected argument {word:?}"))
            .with_hint("nothing was changed; name the node with --node"));
    }
    warn_about_unused(tool, "crm_standby", &[action.option_name()], &parser);
    let node = match node {
        Some(node) => node,
        None => local_node(&mut *tool.access)?,
    };
    let any_lifetime = lifetime.is_none();
    let lifetime = match lifetime {
        Some(lifetime) => lifetime,
        // A permanent standby attribute overrides the transient one.
        None if query && !has_permanent_standby(tool, &node)? => "reboot".to_owned(),
        None => "forever".to_owned(),
    };
    let options = attribute::AttributeArgs {
        name: Some("standby".to_owned()),
        node: Some(node),
        lifetime: Some(lifetime),
        id,
        quiet,
        action,
        // Quirk: with an explicit lifetime, an unset attribute is an error.
        default: any_lifetime.then(|| "off".to_owned()),
        ..attribute::AttributeArgs::default()
    };
    attribute::execute_request(tool, &options)
}

/// Whether the node has a permanent standby attribute.
fn has_permanent_standby(tool: &mut Tool, node: &str) -> Result<bool, Failure> {
    let root = crate::ops::attribute::fetch(&mut *tool.access, None, Some("standby"))?;
    let entry = object::find_node_element(&root, node);
    Ok(entry.is_some_and(|entry| {
        object::get_nvpair(entry, object::AttributeSetKind::Params, "standby").is_some()
    }))
}

const FAILCOUNT_OPTIONS: &[(char, &str, bool)] = &[
    ('?', "help", false),
    ('h', "help", false),
    ('$', "version", false),
    ('V', "verbose", false),
    ('q', "quiet", false),
    ('Q', "quiet", false),
    ('G', "query", false),
    ('v', "update", true),
    ('D', "delete", false),
    ('r', "resource", true),
    ('n', "operation", true),
    ('I', "interval", true),
    ('N', "node", true),
    ('U', "uname", true),
    ('i', "id", true),
    ('l', "lifetime", true),
];

/// `crm_failcount`: the fail count of a resource on a node, for one operation or all.
pub fn failcount(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    let mut parser = OptionParser::new(FAILCOUNT_OPTIONS, args);
    let (mut rsc, mut operation, mut interval, mut node) = (None, None, None, None);
    let (mut action, mut quiet) = (None, false);
    while let Some((option, given)) = parser.next()? {
        match option {
            "help" => {
                let what = "query or clear the fail count of a resource";
                return help(tool, "crm_failcount", what, FAILCOUNT_OPTIONS);
            }
            "version" => return version(tool),
            "quiet" => quiet = true,
            "query" => action = Some(AttributeAction::Query),
            "delete" => action = Some(AttributeAction::Delete),
            "update" => action = Some(AttributeAction::Update(given)),
            "resource" => rsc = Some(given),
            "operation" => operation = Some(given),
            "interval" => interval = Some(given),
            "node" | "uname" => node = Some(given),
            _ => {}
        }
    }
    let rsc = rsc
        .ok_or_else(|| Failure::usage("no resource specified").with_hint("specify -r RESOURCE"))?;
    if interval.is_some() && operation.is_none() {
        return Err(
            Failure::usage("--interval requires --operation").with_hint("specify -n OPERATION")
        );
    }
    let Some(action) = action else {
        return Err(Failure::usage("no command specified")
            .with_hint("--query shows the fail count, --delete clears it"));
    };
    warn_about_unused(tool, "crm_failcount", &[action.option_name()], &parser);
    if matches!(&action, AttributeAction::Update(value) if value != "0") {
        // Fail counts are incremented only by real failures; operators can only clear them.
        return Err(Failure::usage("a fail count can only be set to 0"));
    }
    let node = match node {
        Some(node) => node,
        None => local_node(&mut *tool.access)?,
    };
    let failures = FailCountSelector {
        rsc,
        operation: operation.map(|name| (name, interval_ms(interval.as_deref()))),
        node,
    };
    if action != AttributeAction::Query {
        return failures.clear(&mut *tool.access);
    }
    let total = failures.format_total(&mut *tool.access, quiet)?;
    tool.line(&total)
}

fn interval_ms(text: Option<&str>) -> u64 {
    span::ms_or_zero(text)
}
