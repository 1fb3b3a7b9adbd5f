//! Arguments of the other crm shell levels: agents, maintenance, sites, shadow CIBs and transition
//! history.

use clap::{Args, Subcommand};

/// Agents: list them, and show their descriptions and parameters
#[derive(Debug, Subcommand)]
pub enum RaCommand {
    /// List agent classes and OCF providers
    #[command(after_help = "Example:\n  crm ra classes")]
    Classes,
    /// List the agents of a class
    #[command(after_help = "Examples:\n  crm ra list ocf\n  crm ra list ocf heartbeat")]
    List {
        /// ocf, stonith, systemd, lsb or service
        class: String,
        /// List only the agents of this provider
        provider: Option<String>,
    },
    /// List the providers of an OCF agent
    #[command(after_help = "Example:\n  crm ra providers IPaddr2")]
    Providers {
        /// Type of the agent
        agent: String,
        /// Class of the agent; only ocf has providers
        #[arg(default_value = "ocf")]
        class: String,
    },
    /// Describe an agent and its parameters, or the options of a daemon
    #[command(
        alias = "meta",
        after_help = "Examples:\n  crm ra info ocf:heartbeat:IPaddr2\n  crm ra info IPaddr2\n  crm ra info stonith:fence_ipmilan"
    )]
    Info {
        /// CLASS:PROVIDER:TYPE, CLASS:TYPE or TYPE
        agent: String,
    },
    /// Validate parameters with an agent
    #[command(after_help = "Example:\n  crm ra validate ocf:heartbeat:IPaddr2 ip=192.0.2.10")]
    Validate {
        /// CLASS:PROVIDER:TYPE or CLASS:TYPE
        agent: String,
        /// Parameters, each as NAME=VALUE
        params: Vec<String>,
    },
}

/// Maintenance: temporarily stop managing one or all resources
#[derive(Debug, Subcommand)]
pub enum MaintenanceCommand {
    /// Stop managing one or all resources
    #[command(after_help = "Examples:\n  crm maintenance on\n  crm maintenance on vip")]
    On {
        /// Resource (default: all)
        id: Option<String>,
    },
    /// End maintenance and resume managing the resources
    #[command(after_help = "Examples:\n  crm maintenance off\n  crm maintenance off vip")]
    Off {
        /// Resource (default: all)
        id: Option<String>,
    },
    /// Run an action of a resource's agent on this node, while the resource is in maintenance
    #[command(after_help = "Example:\n  crm maintenance action vip monitor")]
    Action {
        /// The resource
        id: String,
        /// Action to run
        #[arg(value_parser = ["start", "stop", "monitor", "promote", "demote", "validate-all"])]
        action: String,
    },
}

/// Tickets: control which site may run which resources
#[derive(Debug, Subcommand)]
pub enum SiteCommand {
    /// Show or change a ticket
    #[command(
        after_help = "Examples:\n  crm site ticket show ticketA\n  crm -F site ticket grant ticketA\n  crm site ticket standby ticketA"
    )]
    Ticket {
        /// The operation
        #[arg(value_parser = ["grant", "revoke", "delete", "standby", "activate", "show", "time"])]
        what: String,
        /// The ticket
        ticket: String,
    },
}

/// `crm resource secret`.
#[derive(Debug, Args)]
pub struct SecretArgs {
    /// The resource
    pub id: String,
    /// The operation
    #[arg(value_parser = ["set", "stash", "unstash", "delete", "show", "check"])]
    pub what: String,
    /// The parameter
    pub param: String,
    /// The value, for set; - reads it from standard input
    pub value: Option<String>,
}

/// `crm resource trace` and `untrace`.
#[derive(Debug, Clone, Args)]
pub struct TraceArgs {
    /// The resource
    pub id: String,
    /// Operation (probe means a one-time monitor); default: start, stop and all configured
    /// operations
    pub op: Option<String>,
    /// Interval, if the operation has several; may be omitted before an absolute directory
    pub interval: Option<String>,
    /// Directory for the traces (default: /var/lib/heartbeat/trace_ra)
    pub folder: Option<String>,
}

/// `crm history`.
#[derive(Debug, Args)]
#[command(
    subcommand_required = false,
    args_conflicts_with_subcommands = true,
    disable_help_subcommand = true,
    after_help = "Each transition is stored on the node that was DC at the time. All are listed; those of \
         other nodes are prefixed with the node name.\nThe file is pe-input-NUMBER.bz2, or \
         pe-warn- or pe-error- if there were warnings or errors.\nThe options \
         pe-input-series-max, pe-warn-series-max and pe-error-series-max set how many are \
         stored.\n\nExamples:\n  crm history\n  crm history --last 50 --json\n  crm explain \
         --transition 7\n  crm explain --transition node2:7\n  systole simulate -R -x \
         /var/lib/systole/pengine/pe-input-7.bz2"
)]
pub struct HistoryArgs {
    /// The subcommand; omit it to list the latest transitions
    #[command(subcommand)]
    pub command: Option<HistoryCommand>,
    /// Number of latest transitions to show
    #[arg(short, long, default_value_t = 10)]
    pub last: usize,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
}

/// Subcommands of `crm history`.
#[derive(Debug, Subcommand)]
pub enum HistoryCommand {
    /// Show the number and time range of the stored transitions
    #[command(after_help = "Example:\n  crm history info")]
    Info,
    /// Show the newest transition
    #[command(after_help = "Example:\n  crm history latest")]
    Latest,
    /// List all transitions, the newest last
    #[command(after_help = "Example:\n  crm history transitions")]
    Transitions,
    /// Explain the actions of a transition, show its log, or save its scheduler input
    #[command(
        after_help = "Examples:\n  crm history transition\n  crm history transition 7\n  crm history transition -1\n  crm history transition log 7\n  crm history transition tags\n  crm history transition save 7 before-the-failure\n  crm history transition showdot 7"
    )]
    Transition {
        /// [log|tags|showdot|save] [NUMBER|pe-warn-NUMBER|-1] [NAME]; only save takes a NAME. The
        /// default is the latest transition, and -1 is the one before it
        #[arg(allow_negative_numbers = true)]
        words: Vec<String>,
    },
    /// Draw a transition (SVG or Graphviz)
    #[command(
        after_help = "Examples:\n  crm history graph 7 7.svg\n  crm history graph -1 dot 7.dot"
    )]
    Graph {
        /// Transition number (default: the latest); -1 is the previous one
        #[arg(allow_negative_numbers = true)]
        input: Option<String>,
        /// Output file (default: standard output), or dot for Graphviz
        file: Option<String>,
        /// After dot: [FILE [svg|dot]]
        more: Vec<String>,
    },
    /// Show the configuration or status at the start of a transition
    #[command(after_help = "Examples:\n  crm history show 7\n  crm history show 7 status")]
    Show {
        /// Transition number; "-1" selects the transition before the latest, and "live" the current
        /// state
        #[arg(allow_negative_numbers = true)]
        input: String,
        /// What to show
        #[arg(value_parser = ["status", "configuration"], default_value = "configuration")]
        what: String,
    },
    /// Compare the configurations of two transitions
    #[command(
        alias = "wdiff",
        after_help = "Examples:\n  crm history diff 3 live\n  crm history diff -1 live"
    )]
    Diff {
        /// First transition number; "-1" selects the transition before the latest, and "live" the
        /// current state
        #[arg(allow_negative_numbers = true)]
        from: String,
        /// Second transition number, or live
        #[arg(allow_negative_numbers = true)]
        to: String,
    },
    /// List the scheduler input files
    #[command(after_help = "Examples:\n  crm history peinputs\n  crm history peinputs 4:7 9 v")]
    Peinputs {
        /// Transition numbers or ranges FIRST:LAST (default: all); v adds the times
        #[arg(allow_negative_numbers = true)]
        inputs: Vec<String>,
    },
    /// Show the actions performed on resources
    #[command(after_help = "Example:\n  crm history resource vip")]
    Resource {
        /// Resource ids
        #[arg(required = true)]
        ids: Vec<String>,
    },
    /// Show the actions that ran on nodes or targeted them
    #[command(after_help = "Example:\n  crm history node node1")]
    Node {
        /// Node names
        #[arg(required = true)]
        names: Vec<String>,
    },
    /// Interactive: limit later commands to the transitions in a time range
    #[command(
        alias = "timeframe",
        after_help = "Examples (interactive):\n  limit \"2026-11-27 10:00\" \"2026-11-27 12:00\"\n  limit \
             \"2026-11-27 10:00\"\n  limit"
    )]
    Limit {
        /// Start time, in ISO 8601; omit it to remove the limit
        from: Option<String>,
        /// End time, in ISO 8601 (default: now)
        to: Option<String>,
    },
    /// Interactive: hide later output that matches a regular expression
    #[command(
        after_help = "Examples (interactive):\n  exclude monitor\n  exclude\n  exclude clear"
    )]
    Exclude {
        /// Regular expression, or "clear" to remove the filter; omit it to show the current filter
        pattern: Option<String>,
    },
    /// Interactive: set the number of actions shown per transition
    #[command(after_help = "Example (interactive):\n  detail 10")]
    Detail {
        /// Number of actions
        count: usize,
    },
    /// Show the event log: configuration changes, transitions, agent actions and fencing
    #[command(
        alias = "events",
        after_help = "Examples:\n  crm history log\n  crm history log vip\n  crm history log node1 --last 20\n  crm history log 7            from transition 7 on"
    )]
    Log {
        /// Nodes and resources, or the first transition to show (default: everything)
        #[arg(allow_negative_numbers = true)]
        words: Vec<String>,
        /// Number of latest events to show
        #[arg(short, long, default_value_t = 100)]
        last: usize,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Has no effect: history commands always read the same files, so there is nothing to refresh,
    /// select or save
    #[command(hide = true, alias = "source", alias = "session", alias = "setnodes")]
    Refresh {
        /// Ignored arguments
        words: Vec<String>,
    },
}
