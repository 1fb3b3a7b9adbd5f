//! Arguments of `crm configure`: commands on the configuration and its objects.

use clap::{Args, Subcommand};

use super::{CibCommand, CommitArgs, ForwardedArgs, UndoArgs};

/// An object definition in crm shell syntax.
#[derive(Debug, Args)]
pub struct DefinitionArgs {
    /// The definition, as in the examples below
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
    pub words: Vec<String>,
}

/// Show and change the configuration
#[derive(Debug, Subcommand)]
pub enum ConfigureCommand {
    /// Show the configuration or selected objects
    #[command(
        after_help = "Examples:\n  crm configure show\n  crm configure show vip web\n  crm configure show type:primitive\n  crm configure show xml vip"
    )]
    Show {
        /// Ids, patterns, type:KIND, tag:TAG, related:ID, related:AGENT or changed (default:
        /// everything). Start with xml for XML output
        words: Vec<String>,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Add a resource
    #[command(
        after_help = "primitive ID {[CLASS:[PROVIDER:]]TYPE|@TEMPLATE} [params NAME=VALUE ...] [meta ...] [utilization ...]\n          [op NAME interval=TIME timeout=TIME ...] ...\n\nExamples:\n  crm configure primitive vip ocf:systole:IPaddr2 params ip=10.0.0.10 cidr_netmask=24 op monitor interval=10s timeout=20s\n  crm configure primitive web systemd:nginx op monitor interval=10s\n  crm configure primitive fence1 stonith:fence_ipmilan params ip=10.0.1.1 pcmk_host_list=node1"
    )]
    Primitive(DefinitionArgs),
    /// Add a template for primitives
    #[command(
        name = "rsc_template",
        after_help = "Example:\n  crm configure rsc_template web-base systemd:nginx op monitor interval=10s"
    )]
    RscTemplate(DefinitionArgs),
    /// Add a group: members start in order, on one node
    #[command(
        after_help = "group ID MEMBER ... [meta NAME=VALUE ...]\n\nExample:\n  crm configure group service fs db vip"
    )]
    Group(DefinitionArgs),
    /// Add a clone: a resource on several nodes
    #[command(
        after_help = "clone ID MEMBER [meta NAME=VALUE ...]\n\nExample:\n  crm configure clone pings ping meta interleave=true\n  crm configure clone db-clone db meta promotable=true"
    )]
    Clone(DefinitionArgs),
    /// Add a promotable clone, in crmsh's older form
    #[command(
        alias = "master",
        after_help = "Example:\n  crm configure ms drbd-ms drbd meta master-max=1 notify=true"
    )]
    Ms(DefinitionArgs),
    /// Add a bundle: a container on several nodes
    #[command(
        after_help = "Example:\n  crm configure bundle httpd docker image=pcmk:http replicas=2 network ip-range-start=10.0.0.20 port-mapping port=80 primitive web"
    )]
    Bundle(DefinitionArgs),
    /// Add a location constraint: where a resource may, must or must not run
    #[command(
        after_help = "location ID RESOURCE|/PATTERN/|{ RESOURCES } [role=ROLE] [resource-discovery=always|never|exclusive] {SCORE: NODE | rule [SCORE:] EXPRESSION ...}\n\nExamples:\n  crm configure location near vip 100: node1\n  crm configure location never web -inf: node3\n  crm configure location net vip rule -inf: not_defined pingd or pingd lte 0"
    )]
    Location(DefinitionArgs),
    /// Add a colocation constraint: which resources run together or apart
    #[command(
        alias = "collocation",
        after_help = "colocation ID SCORE: RESOURCE[:ROLE] WITH[:ROLE]\n\nExamples:\n  crm configure colocation together inf: vip web\n  crm configure colocation apart -inf: db1 db2\n  crm configure colocation on-primary inf: vip db-clone:Promoted"
    )]
    Colocation(DefinitionArgs),
    /// Add an ordering constraint: which resource starts first
    #[command(
        after_help = "order ID [Mandatory:|Optional:|Serialize:] FIRST[:ACTION] THEN[:ACTION] [symmetrical=false]\n\nExamples:\n  crm configure order fs-first Mandatory: fs db\n  crm configure order sets Mandatory: ( a b ) c"
    )]
    Order(DefinitionArgs),
    /// Make resources depend on a ticket
    #[command(
        name = "rsc_ticket",
        after_help = "Example:\n  crm configure rsc_ticket site ticketA: service loss-policy=stop"
    )]
    RscTicket(DefinitionArgs),
    /// Set or delete cluster options
    #[command(
        after_help = "property NAME=VALUE ...\n\nAn empty value deletes the option and restores its \
             default.\n\nExamples:\n  crm configure property no-quorum-policy=freeze\n  crm \
             configure property maintenance-mode=true\n  crm configure property \
             maintenance-mode=          (deletes it)"
    )]
    Property(DefinitionArgs),
    /// Set or delete resource defaults
    #[command(
        name = "rsc_defaults",
        after_help = "Examples:\n  crm configure rsc_defaults resource-stickiness=100 migration-threshold=3\n  crm configure rsc_defaults migration-threshold=          (deletes it)"
    )]
    RscDefaults(DefinitionArgs),
    /// Set or delete operation defaults
    #[command(
        name = "op_defaults",
        after_help = "Examples:\n  crm configure op_defaults timeout=60s\n  crm configure op_defaults timeout=          (deletes it)"
    )]
    OpDefaults(DefinitionArgs),
    /// Add a node or set its attributes
    #[command(
        after_help = "Example:\n  crm configure node node1 attributes rack=a utilization cpu=8"
    )]
    Node(DefinitionArgs),
    /// Define which devices fence each node, and in which order
    #[command(
        name = "fencing_topology",
        after_help = "Example:\n  crm configure fencing_topology node1: ipmi1 pdu1,pdu2 node2: ipmi2"
    )]
    FencingTopology(DefinitionArgs),
    /// Add a tag: a named set of objects
    #[command(after_help = "Example:\n  crm configure tag databases db1 db2")]
    Tag(DefinitionArgs),
    /// Define an ACL role: what its users may read and write
    #[command(
        after_help = "Example:\n  crm configure role operator write meta:vip:target-role read status"
    )]
    Role(DefinitionArgs),
    /// Assign roles to a user
    #[command(
        name = "acl_target",
        after_help = "Example:\n  crm configure acl_target alice operator"
    )]
    AclTarget(DefinitionArgs),
    /// Assign roles to a group of users
    #[command(
        name = "acl_group",
        after_help = "Example:\n  crm configure acl_group operators operator"
    )]
    AclGroup(DefinitionArgs),
    /// Add an alert: a program that the cluster runs on events
    #[command(
        after_help = "Example:\n  crm configure alert mail /var/lib/systole/agents/alert/alert_mail to admin@example.com"
    )]
    Alert(DefinitionArgs),
    /// Add or replace an object given as XML
    #[command(
        after_help = "Example:\n  crm configure xml '<primitive id=\"p\" class=\"ocf\" provider=\"heartbeat\" type=\"Dummy\"/>'"
    )]
    Xml(DefinitionArgs),
    /// Delete objects and the constraints that refer to them
    #[command(
        alias = "remove",
        alias = "rm",
        after_help = "Example:\n  crm configure delete vip\n\nA running resource is not deleted; stop it \
             first, or use --force."
    )]
    Delete {
        /// Ids of the objects
        #[arg(required = true)]
        ids: Vec<String>,
    },
    /// Rename an object
    #[command(after_help = "Example:\n  crm configure rename vip vip-web")]
    Rename {
        /// The current id
        old: String,
        /// The new id
        new: String,
    },
    /// Add or remove group members
    #[command(
        after_help = "Examples:\n  crm configure modgroup service add db after fs\n  crm configure modgroup service remove db"
    )]
    Modgroup {
        /// The group
        group: String,
        /// add or remove
        #[arg(value_parser = ["add", "remove"])]
        how: String,
        /// The resource
        member: String,
        /// Position in the group: before MEMBER or after MEMBER
        place: Vec<String>,
    },
    /// Load objects from a file
    #[command(
        after_help = "update adds the file's objects and replaces those with the same id.\nreplace (or \
             push) also deletes all objects that are not in the file.\n\nExamples:\n  crm \
             configure load update web.crm\n  crm configure load replace - < everything.crm\n  \
             crm configure load xml update cib.xml"
    )]
    Load {
        /// [xml] update|replace|push FILE; - is standard input
        #[arg(required = true)]
        words: Vec<String>,
        /// Commit options
        #[command(flatten)]
        how: CommitArgs,
    },
    /// Save the configuration or selected objects to a file
    #[command(
        after_help = "Examples:\n  crm configure save everything.crm\n  crm configure save xml cib.xml\n  crm configure save - vip"
    )]
    Save {
        /// [xml] FILE [IDS]; - is standard output
        #[arg(required = true)]
        words: Vec<String>,
    },
    /// Change objects in an editor ($EDITOR)
    #[command(after_help = "Example:\n  crm configure edit vip")]
    Edit {
        /// Object ids (default: all)
        ids: Vec<String>,
    },
    /// Check the configuration
    #[command(after_help = "Example:\n  crm configure verify")]
    Verify,
    /// Delete the whole configuration, except the nodes
    #[command(
        after_help = "On a terminal, first shows the planned actions and asks for \
             confirmation.\n`erase nodes` deletes only the entries of nodes that are not \
             members.\n\nExamples:\n  crm configure erase\n  crm configure erase \
             --dry-run\n  crm -F configure erase"
    )]
    Erase {
        /// Commit options
        #[command(flatten)]
        how: CommitArgs,
    },
    /// Show uncommitted changes
    #[command(
        after_help = "Example:\n  crm configure diff          (interactive: shows what commit would change)"
    )]
    Diff,
    /// Commit pending changes to the cluster
    #[command(
        after_help = "In the interactive shell, first shows the planned actions and asks for \
             confirmation.\n\nExamples:\n  crm configure commit                        \
             (interactive, or in a command file)\n  crm configure commit --dry-run              \
             shows planned actions, downtime and losses\n  crm configure commit --confirm-within \
             5m    rolls back unless crm configure confirm is run in time"
    )]
    Commit {
        /// force: commit even if there are warnings
        // Not named `force`: clap would confuse it with the global option.
        #[arg(value_parser = ["force"], value_name = "FORCE")]
        forced: Option<String>,
        /// Commit options
        #[command(flatten)]
        how: CommitArgs,
    },
    /// Keep a change that was committed with --confirm-within
    #[command(
        after_help = "Another user's change needs --force.\n\nExample:\n  crm configure confirm"
    )]
    Confirm {
        /// The number of the change; by default the last one of this session, or else yours
        number: Option<u64>,
    },
    /// Immediately roll back a change that was committed with --confirm-within
    #[command(
        after_help = "Another user's change needs --force.\n\nExample:\n  crm configure revert"
    )]
    Revert {
        /// The number of the change; by default the last one of this session, or else yours
        number: Option<u64>,
    },
    /// Roll back the last committed change; same as crm undo
    Undo(UndoArgs),
    /// Discard pending changes and reload the configuration
    #[command(
        after_help = "Example:\n  crm configure refresh       (interactive: picks up changes made by \
             others)"
    )]
    Refresh,
    /// Upgrade the configuration to the latest schema
    #[command(after_help = "Example:\n  crm configure upgrade force")]
    Upgrade {
        /// force: accepted for compatibility with crmsh
        how: Option<String>,
    },
    /// Show what the cluster would do if pending changes were committed
    #[command(
        alias = "ptest",
        after_help = "Example:\n  crm configure simulate      (interactive, before commit)"
    )]
    Simulate,
    /// Show values of cluster options, defaults included
    #[command(
        name = "get_property",
        alias = "get-property",
        after_help = "Example:\n  crm configure get_property no-quorum-policy"
    )]
    GetProperty {
        /// Names of the options; without any, lists the known names
        names: Vec<String>,
    },
    /// Set one attribute of an object, or of one of its operations
    #[command(
        after_help = "Examples:\n  crm configure set vip.ip 192.0.2.11\n  crm configure set vip.monitor.timeout 30s"
    )]
    Set {
        /// ID.NAME or ID.OPERATION.NAME
        path: String,
        /// The new value
        value: String,
    },
    /// Set operation timeouts to the values that the agents recommend
    #[command(
        name = "default-timeouts",
        alias = "default_timeouts",
        after_help = "Example:\n  crm configure default-timeouts db vip"
    )]
    DefaultTimeouts {
        /// Primitives
        #[arg(required = true)]
        ids: Vec<String>,
    },
    /// Add a monitor operation to a resource
    #[command(
        after_help = "Examples:\n  crm configure monitor vip 10s:20s\n  crm configure monitor db:Promoted 15s"
    )]
    Monitor {
        /// RESOURCE[:ROLE]; ROLE applies to promotable clones
        rsc: String,
        /// INTERVAL[:TIMEOUT]
        times: String,
    },
    /// Show or change the configuration schema
    #[command(
        after_help = "Examples:\n  crm configure schema\n  crm configure schema pacemaker-3.9"
    )]
    Schema {
        /// Schema to change to
        name: Option<String>,
    },
    /// Pass objects through a program, and replace them with its output
    #[command(
        after_help = "Example:\n  crm configure filter \"sed 's/timeout=20s/timeout=30s/'\" vip"
    )]
    Filter {
        /// Shell command line, as a single argument
        program: String,
        /// Object ids (default: all)
        ids: Vec<String>,
    },
    /// Draw the transition that a commit would cause (SVG or Graphviz)
    #[command(
        after_help = "Examples:\n  crm configure graph plan.svg\n  crm configure graph dot plan.dot"
    )]
    Graph {
        /// [dot] [FILE [svg|dot]]; without FILE, writes to standard output
        words: Vec<String>,
    },
    /// Validate a resource's parameters with its agent
    #[command(
        name = "validate-all",
        alias = "validate_all",
        after_help = "Example:\n  crm configure validate-all vip"
    )]
    ValidateAll {
        /// The resource
        id: String,
    },
    /// Configuration history and shadow CIBs; same as crm cib
    #[command(
        after_help = "Examples:\n  crm configure cib new test\n  crm configure cib commit test"
    )]
    Cib {
        /// The subcommand
        #[command(subcommand)]
        command: CibCommand,
    },
    /// Unsupported crmsh command; run it to see the alternative
    #[command(hide = true)]
    Rsctest(ForwardedArgs),
    /// Unsupported crmsh command; run it to see the alternative
    #[command(hide = true)]
    User(ForwardedArgs),
    /// Unsupported crmsh command; run it to see the alternative
    #[command(hide = true)]
    Template(ForwardedArgs),
    /// Unsupported crmsh command; run it to see the alternative
    #[command(hide = true)]
    Cibstatus(ForwardedArgs),
    /// Same as erase nodes
    #[command(hide = true)]
    EraseNodes {
        /// Commit options
        #[command(flatten)]
        how: CommitArgs,
    },
    /// Same as simulate scores
    #[command(hide = true)]
    SimulateScores,
    /// Same as get_property --true
    #[command(hide = true)]
    TestProperty {
        /// Name of the option
        name: String,
    },
}
