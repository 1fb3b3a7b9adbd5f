//! The metadata of the agents.

use crate::ocf::{OcfMetadata, parameter};

pub(super) const CHECK: OcfMetadata = OcfMetadata {
    name: "check",
    short: "Sets a node attribute from a health check, with rise and fall",
    long: "Runs a health check command in each monitor and stores the result in a node attribute \
           for location rules: 1 while the check succeeds (exit status 0), and 0 while it fails. \
           Clone the resource to run the check on every node.",
    parameters: &[
        parameter(
            "command",
            "string",
            None,
            "Check command",
            "The program and its arguments. Quotes preserve spaces; no shell is involved, so \
             nothing is expanded. The exception is a command that starts with a redirection, such \
             as &lt;/dev/tcp/127.0.0.1/80, which bash runs.",
        )
        .required()
        .reloadable(),
        parameter(
            "attribute",
            "string",
            Some(""),
            "Node attribute",
            "Name of the node attribute. Defaults to check- followed by the resource name.",
        ),
        parameter(
            "rise",
            "integer",
            Some("1"),
            "Successful checks required",
            "Consecutive successful checks before the attribute becomes 1.",
        )
        .reloadable(),
        parameter(
            "fall",
            "integer",
            Some("1"),
            "Failed checks required",
            "Consecutive failed checks before the attribute becomes 0.",
        )
        .reloadable(),
        parameter(
            "limit",
            "string",
            Some("10"),
            "Check timeout",
            "Seconds after which the command is killed and the check fails.",
        )
        .reloadable(),
        parameter(
            "start_limit",
            "string",
            Some("0"),
            "Seconds that a start waits for the result",
            "With first=result, a start ends the command after this time, and leaves the attribute \
             unset until the first monitor. 0 waits as long as a monitor does.",
        )
        .reloadable(),
        parameter(
            "first",
            "string",
            Some("good"),
            "Initial state",
            "State until enough checks have run: good, bad, or result, with which start runs the \
             check and its result counts at once. With number=true it is a number (default 0), \
             which is also used while the check fails.",
        ),
        parameter(
            "number",
            "boolean",
            Some("false"),
            "Use the command's numeric output",
            "Set the attribute to the integer on the first line of the command's output. A \
             location rule can use it as its score.",
        ),
        parameter(
            "factor",
            "integer",
            Some("1"),
            "Multiplier",
            "With number=true, the command's output is multiplied by this factor.",
        )
        .reloadable(),
        parameter(
            "immediate",
            "boolean",
            Some("false"),
            "Read the number at start",
            "With number=true, start runs the check, so that the attribute never has the initial \
             value while the command succeeds.",
        ),
        parameter(
            "reason_attribute",
            "string",
            Some(""),
            "Node attribute for the cause of a failure",
            "Name of a node attribute that holds the exit status and the last line of output \
             while the check fails.",
        )
        .reloadable(),
        parameter(
            "user",
            "string",
            Some(""),
            "User",
            "User, or USER:GROUP, that the program runs as.",
        )
        .reloadable(),
    ],
    actions: &[
        ("start", r#"timeout="20s""#),
        ("stop", r#"timeout="20s""#),
        ("monitor", r#"timeout="20s" interval="2s" depth="0""#),
        ("reload-agent", r#"timeout="20s""#),
        ("validate-all", r#"timeout="20s""#),
        ("meta-data", r#"timeout="5s""#),
    ],
    own: &[],
};

pub(super) const NOTIFY: OcfMetadata = OcfMetadata {
    name: "notify",
    short: "Calls keepalived notify scripts when the node's state changes",
    long: "Reports each change of this node's state to scripts and a FIFO, as keepalived does. \
           The state is MASTER while the node holds the addresses, otherwise FAULT or BACKUP, and \
           STOP once this resource stops. Each monitor updates it. Clone the resource, and order \
           it before the addresses with kind Optional. Scripts have no time limit. No shell is \
           involved; quotes preserve spaces.",
    parameters: &[
        parameter(
            "addresses",
            "string",
            None,
            "Addresses of the master",
            "Space-separated addresses, each as ADDRESS or ADDRESS%INTERFACE. The node becomes \
             MASTER when it has all of them and all state_files, and stays MASTER until it has \
             none.",
        )
        .reloadable(),
        parameter(
            "state_files",
            "string",
            None,
            "State files of the master",
            "Space-separated names of files in the agents' state directory that exist only on the \
             master.",
        )
        .reloadable(),
        parameter(
            "start_file",
            "string",
            None,
            "File created by each start of the addresses",
            "A file in the agents' state directory that is created whenever the node becomes the \
             master. It reveals that the addresses left and returned between two monitors.",
        )
        .reloadable(),
        parameter(
            "network_namespace",
            "string",
            None,
            "Network namespace",
            "Name of the network namespace that has the addresses.",
        )
        .reloadable(),
        parameter(
            "fault",
            "boolean",
            Some("false"),
            "The node has a fault",
            "Whether a node that is not MASTER is in the state FAULT. Set it with a rule on a \
             node attribute.",
        )
        .reloadable(),
        parameter(
            "on_master",
            "string",
            None,
            "Command for MASTER",
            "Command to run when the state becomes MASTER.",
        )
        .reloadable(),
        parameter(
            "on_backup",
            "string",
            None,
            "Command for BACKUP",
            "Command to run when the state becomes BACKUP.",
        )
        .reloadable(),
        parameter(
            "on_fault",
            "string",
            None,
            "Command for FAULT",
            "Command to run when the state becomes FAULT.",
        )
        .reloadable(),
        parameter(
            "on_stop",
            "string",
            None,
            "Command for STOP",
            "Command to run when the state becomes STOP. Without it, a master that shuts down \
             runs on_backup.",
        )
        .reloadable(),
        parameter(
            "on_any",
            "string",
            None,
            "Command for every state",
            "Command to run on every change, with four more arguments: kind, instance, the state \
             and priority.",
        )
        .reloadable(),
        parameter(
            "kind",
            "string",
            Some("INSTANCE"),
            "Kind",
            "INSTANCE or GROUP, as passed to on_any.",
        )
        .reloadable(),
        parameter(
            "instance",
            "string",
            None,
            "Name of the instance or group",
            "The name passed to on_any. Defaults to the resource name.",
        )
        .reloadable(),
        parameter(
            "priority",
            "integer",
            Some("0"),
            "Priority",
            "The priority passed to on_any.",
        )
        .reloadable(),
        parameter(
            "fifo",
            "string",
            None,
            "FIFO",
            "Named pipe that receives the four arguments of on_any as a line. It is created if \
             missing, and writes never block.",
        )
        .reloadable(),
        parameter(
            "user",
            "string",
            None,
            "User",
            "User, or USER:GROUP, that the commands run as.",
        )
        .reloadable(),
    ],
    actions: &[
        ("start", r#"timeout="20s""#),
        ("stop", r#"timeout="20s""#),
        ("monitor", r#"timeout="20s" interval="1s" depth="0""#),
        ("reload-agent", r#"timeout="20s""#),
        ("validate-all", r#"timeout="20s""#),
        ("meta-data", r#"timeout="5s""#),
    ],
    own: &["run-command"],
};

pub(super) const ROUTES: OcfMetadata = OcfMetadata {
    name: "Routes",
    short: "Routes and routing rules for a virtual IP",
    long: "Adds kernel routes and routing rules on start, and removes them on stop. Both are \
           comma-separated lists in the syntax of ip route and ip rule. Place the resource after \
           a virtual IP in a group so that they follow the address.",
    parameters: &[
        parameter(
            "routes",
            "string",
            Some(""),
            "Routes",
            "Comma-separated argument lists for ip route add, for example: 198.51.100.0/24 via \
             192.0.2.1, default via 192.0.2.254 table 100",
        )
        .reloadable(),
        parameter(
            "rules",
            "string",
            Some(""),
            "Rules",
            "Comma-separated argument lists for ip rule add, for example: from 192.0.2.100 table \
             100 priority 1000",
        )
        .reloadable(),
        parameter(
            "best_effort",
            "boolean",
            Some("false"),
            "Tolerate rejected entries",
            "An entry that is rejected or missing is no failure. It is logged to syslog, and \
             retried at each monitor.",
        )
        .reloadable(),
    ],
    actions: &[
        ("start", r#"timeout="20s""#),
        ("stop", r#"timeout="20s""#),
        ("monitor", r#"timeout="20s" interval="10s" depth="0""#),
        ("reload-agent", r#"timeout="20s""#),
        ("validate-all", r#"timeout="20s""#),
        ("meta-data", r#"timeout="5s""#),
    ],
    own: &[],
};

pub(super) const MAIL: OcfMetadata = OcfMetadata {
    name: "alert_mail",
    short: "Sends cluster events by email",
    long: "Sends problems, or the events that the alert selects, by email to the recipient address, \
           through the local sendmail or an SMTP server.",
    parameters: &[
        parameter(
            "email_sender",
            "string",
            Some("root"),
            "Sender address",
            "Sender address",
        ),
        parameter(
            "email_sendmail",
            "string",
            Some("/usr/sbin/sendmail"),
            "Path of sendmail",
            "Path of sendmail",
        ),
        parameter(
            "email_server",
            "string",
            None,
            "HOST or HOST:PORT of an SMTP server to use instead of sendmail",
            "HOST or HOST:PORT of an SMTP server to use instead of sendmail",
        ),
        parameter(
            "email_helo",
            "string",
            None,
            "HELO name sent to the SMTP server",
            "HELO name sent to the SMTP server",
        ),
        parameter(
            "email_timeout",
            "string",
            Some("30"),
            "Timeout of each delivery attempt in seconds",
            "Timeout of each delivery attempt in seconds",
        ),
        parameter(
            "email_style",
            "string",
            None,
            "Set to keepalived to use keepalived's subject lines",
            "Set to keepalived to use keepalived's subject lines",
        ),
        parameter(
            "email_about",
            "string",
            None,
            "Labels of resources and node attributes in keepalived-style subjects, as \
             comma-separated NAME=TEXT pairs",
            "Labels of resources and node attributes in keepalived-style subjects, as \
             comma-separated NAME=TEXT pairs",
        ),
    ],
    actions: &[],
    own: &[],
};
