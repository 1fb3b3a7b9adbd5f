//! The crates `systole-admin` and `systole-cli`, which are exported as one module.

/// The command-line interface, and the administration layer below it. **Only [`cli::access`] and
/// [`cli::failure`] are for new programs.**
pub mod cli {
    #[doc(hidden)]
    pub use self::{bootstrap as found, dispatch as table, scheduler_inputs as saved};
    pub use crate::language;
    /// Cluster access for commands: read the CIB, write to it and query the daemon.
    pub mod access {
        #[doc(hidden)]
        pub use self::FileAccess as File;
        pub use systole_admin::access::{Access, FileAccess, daemon};
        #[doc(hidden)]
        pub use systole_admin::access::{
            active_shadow, connect_impersonating, connect_read_only, connect_to_socket, edit,
            missing_sections, open_cluster, open_without_shadow, resolve_shadow_cib, send_request,
            shadow_file, store_atomically, unexpected_response,
        };
    }
    /// Command-line argument types.
    pub mod args {
        #[doc(hidden)]
        pub use self::{
            ApplyArgs as Apply, CibCommand as Cib, ClusterCommand as Cluster,
            CommitArgs as Committing, ConfigureCommand as Configure,
            ConfirmFencingArgs as Vouching, CrmArgs as Crm, DefinitionArgs as Words,
            DoctorArgs as Doctor, DrillArgs as Drill, ExplainArgs as Explain,
            ForwardedArgs as Passed, HistoryArgs as History, HistoryCommand as Past,
            ImportArgs as Import, LazySubcommand as Later, MaintenanceCommand as Maintenance,
            NodeCommand as Node, RaCommand as Ra, ResourceCommand as Resource,
            SecretArgs as Secret, ShellLevel as Level, ShellLine as Line, SiteCommand as Site,
            StatusArgs as Status, StatusKeyword as StatusWord, TraceArgs as Trace,
            UndoArgs as Undo, WatchArgs as Watch,
        };
        pub use systole_cli::args::{
            ApplyArgs, CibCommand, ClusterCommand, CommitArgs, ConfigureCommand,
            ConfirmFencingArgs, CrmArgs, DefinitionArgs, DoctorArgs, DrillArgs, ExplainArgs,
            ForwardedArgs, HistoryArgs, HistoryCommand, ImportArgs, LazySubcommand,
            MaintenanceCommand, NodeCommand, RaCommand, ResourceCommand, SecretArgs, ShellLevel,
            ShellLine, SiteCommand, StatusArgs, StatusKeyword, TraceArgs, UndoArgs, WatchArgs,
        };
    }
    /// Implements `crm cluster init|join|token` by re-executing this binary as `systole
    /// init|join|token`.
    pub mod bootstrap {
        pub use systole_admin::bootstrap::run;
    }
    /// The `crm` commands, one module each.
    pub mod cmd {
        #[doc(hidden)]
        pub use self::history_inspect as past;
        /// `crm cib`: the configuration history, which every node stores, and rollback.
        pub mod cib {
            pub use systole_cli::cmd::cib::run;
        }
        /// `crm cluster`: membership, leadership and the change log.
        pub mod cluster {
            pub use systole_cli::cmd::cluster::run;
        }
        /// `crm configure`: shows and changes the configuration.
        pub mod configure {
            #[doc(hidden)]
            pub use systole_cli::cmd::configure::commit;
            pub use systole_cli::cmd::configure::{is_statement, run};
        }
        /// `crm doctor`: reports latent problems that cause no failure yet.
        pub mod doctor {
            pub use systole_cli::cmd::doctor::run;
        }
        /// `crm drill`: simulates a node failure on a copy of the live state.
        pub mod drill {
            pub use systole_cli::cmd::drill::run;
        }
        /// `crm explain` for the live cluster, a CIB file or a saved scheduler input.
        pub mod explain {
            pub use systole_cli::cmd::explain::run;
        }
        /// `crm history`: lists the transitions that the DCs started, oldest first.
        pub mod history {
            pub use systole_cli::cmd::history::run;
        }
        /// Filters for the `crm history` commands.
        pub mod history_inspect {
            #[doc(hidden)]
            pub use self::HistoryFilter as View;
            pub use systole_cli::shell::HistoryFilter;
        }
        /// `crm import`: converts the configuration of other software, with a note for every input
        /// line.
        pub mod import {
            pub use systole_cli::cmd::import::run;
        }
        /// `crm node`: standby, maintenance, attributes, fencing and removal of nodes.
        pub mod node {
            pub use systole_cli::cmd::node::run;
        }
        #[doc(hidden)]
        pub mod pair {
            pub use systole_cli::cmd::pair::{PairArgs, main};
        }
        /// `crm resource`: starts, stops, moves and inspects resources.
        pub mod resource {
            pub use systole_cli::cmd::resource::run;
        }
        /// `systole simulate`: shows the transition for a CIB and the resulting cluster state.
        pub mod simulate {
            pub use systole_cli::cmd::simulate::{called_as, run};
        }
        /// `crm status`: shows resources, nodes and problems, once, as JSON or continuously.
        pub mod status {
            pub use systole_cli::cmd::status::run;
        }
        /// `systole watch`: runs alongside Pacemaker and reports where Systole would decide
        /// differently.
        pub mod watch {
            pub use systole_cli::cmd::watch::run;
        }
    }
    /// Shell completion scripts, generated from the same definitions as the help.
    pub mod completions {
        pub use systole_cli::completions::print;
    }
    /// Dispatch table for shell commands and tools.
    pub mod dispatch {
        pub use systole_cli::dispatch::{called_as, names};
    }
    /// Dispatches on the arguments: `systole crm ...`, `crm ...`, `systole status`, and the tools
    /// by their Pacemaker names.
    pub mod entry {
        #[doc(hidden)]
        pub use self::report_usage_error as wrong_usage;
        pub use systole_cli::entry::{called_as, report_usage_error};
    }
    /// User-facing errors: a message, the offending source span, a hint and the exit code.
    pub mod failure {
        pub use systole_admin::failure::Failure;
        #[doc(hidden)]
        pub use systole_admin::failure::errno_message;
    }
    /// Symlinks that make this binary available under the tool names that users and agents expect.
    pub mod links {
        #[doc(hidden)]
        pub use self::{LinkReport as Made, create as make};
        pub use systole_admin::links::{LinkReport, create, names};
    }
    /// Generates man pages from the same definitions as the help.
    pub mod man {
        #[doc(hidden)]
        pub use systole_cli::man::run;
        pub use systole_cli::man::write;
    }
    /// Command output, protected against terminal escape injection.
    pub mod out {
        #[doc(hidden)]
        pub use self::OutputWriter as Out;
        pub use systole_admin::out::OutputWriter;
        #[doc(hidden)]
        pub use systole_admin::out::{OutputBuffer, escape_controls, run_and_report};
    }
    /// The interactive shell with its levels, and batch execution of command files.
    pub mod prompt {}
    /// Names, format and lookup of saved scheduler inputs.
    pub mod scheduler_inputs {
        #[doc(hidden)]
        pub use self::{
            InputName as Name, SavedInput as Saved, list_with_times as dated,
            parse_compressed as unpacked, resolve_name as meant,
        };
        pub use systole_admin::scheduler_inputs::{
            Error, InputName, SavedInput, Series, file, folder, list, list_with_times, pack,
            parse_compressed, read, resolve_name, transition_of, unpack,
        };
    }
    /// Writes the CIB schema files under the names that other programs expect.
    pub mod schemas {
        #[doc(hidden)]
        pub use self::{DEFAULT_DIR as USUAL, SchemaWriteError as NotWritten};
        pub use systole_admin::schemas::{DEFAULT_DIR, SchemaWriteError, write};
    }
    /// The state of a crm shell session: the cluster connection, the output streams and uncommitted
    /// configuration changes.
    pub mod shell {
        #[doc(hidden)]
        pub use self::{ConfigSession as Session, HistoryFilter as View};
        #[doc(hidden)]
        pub use systole_cli::shell::ConfigSession;
        pub use systole_cli::shell::{HistoryFilter, Shell};
    }
    /// Formats cluster status for display: nodes, resources and failures as lists of lines.
    pub mod show {
        #[doc(hidden)]
        pub use self::{
            DisplayOptions as Wanted, FencingHistoryView as Fencing, PageEntry as Entry,
            StyledNode as NodeWords, TextPage as Page, styled_nodes as node_words,
        };
        pub use systole_admin::ops::config_history::MoveRecord as Wish;
        pub use systole_admin::reports::status::move_values;
        pub use systole_admin::show::{
            DisplayOptions, FenceDevice, FencingHistoryView, PageEntry, Protection, StyledNode,
            TextPage, ban_elements, ban_list, counts_line, failed_actions, fence_device_states,
            fence_devices, instances, mixed_version, move_list, node_attributes, node_history,
            node_list, node_name, operations, protections, resource_list, status, styled_nodes,
            tickets,
        };
        #[doc(hidden)]
        pub use systole_admin::show::{
            LocalWatchdog, entry, format_agent_result, format_path, lost_paths,
            recorded_operations, shown_role, state_line,
        };
        /// Formats configuration history entries and configuration diffs.
        pub mod changes {
            #[doc(hidden)]
            pub use self::format_summary as told;
            pub use systole_admin::show::changes::{
                NO_DIFFERENCE, format_summary, line, mentions, text_about, text_of, unified_diff,
            };
            #[doc(hidden)]
            pub use systole_admin::show::changes::{masked_diff, masked_text, masked_text_about};
        }
        #[doc(hidden)]
        pub mod daemon {
            pub use systole_admin::show::daemon::{metadata, options, parameters};
        }
        #[doc(hidden)]
        pub mod json_fields {
            pub use systole_admin::show::json_fields::{
                TimeFields, TimeFormat, add_normalized_fields, format_rfc3339, to_json,
            };
        }
        /// Cluster status as `crm_mon` shows it: selectable sections as text, XML or HTML.
        pub mod monitor {
            #[doc(hidden)]
            pub use self::{
                HtmlHead as Head, MonitorFormat as Form, MonitorOptions as Look,
                RenderedStatus as Page, SectionChange as Change,
            };
            pub use systole_admin::show::monitor::{
                HtmlHead, MonitorFormat, MonitorOptions, RenderedStatus, SectionChange, Sections,
                Selection, document, xml,
            };
        }
        /// Formats votes, quorum and members as `corosync-quorumtool` does.
        pub mod quorum {
            #[doc(hidden)]
            pub use self::{MemberListStyle as Style, MemberSortKey as Order};
            pub use systole_admin::show::quorum::{
                MemberListStyle, MemberSortKey, members, result, status,
            };
        }
        #[doc(hidden)]
        pub mod resource_options {
            pub use systole_admin::show::resource_options::{
                FENCING, Opt, PRIMITIVE, meta_attributes, parameter,
            };
        }
        /// The per-node status of virtual servers and VRRP speakers, for callers that do not depend
        /// on the policy engine.
        pub mod service_states {
            #[doc(hidden)]
            pub use self::{LoadBalancerStates as States, PerNodeStatus as Said};
            pub use systole_admin::show::service_states::{LoadBalancerStates, PerNodeStatus};
        }
        #[doc(hidden)]
        pub mod virtual_server {
            pub use systole_admin::show::virtual_server::{format_age, format_real_server};
        }
        /// The status as XML, with the element names and nesting that crmsh, pcs and other clients
        /// expect.
        pub mod xml {
            #[doc(hidden)]
            pub use systole_admin::show::xml::{element, text_element, ticket_element, yes_no};
            pub use systole_admin::show::xml::{
                envelope, failures, node_attributes, nodes, resources, tickets,
            };
        }
    }
    /// Pacemaker-compatible tools that resource agents and other shells call by name.
    pub mod tools {
        #[doc(hidden)]
        pub use self::{attrd_updater as updater, crmadmin as admin};
        pub use systole_cli::dispatch::{called_as, names};
        #[doc(hidden)]
        pub use systole_cli::tools::Tool;
        /// `attrd_updater`: manages transient attributes through the local daemon's attribute
        /// manager.
        pub mod attrd_updater {
            pub use systole_cli::tools::attrd_updater::run;
        }
        /// `crm_attribute`, `crm_master`: query and change node attributes and cluster options, one
        /// at a time.
        pub mod attribute {
            pub use systole_cli::tools::attribute::{master, run};
        }
        /// `cibadmin`: queries and modifies the raw CIB.
        pub mod cibadmin {
            pub use systole_cli::tools::cibadmin::run;
        }
        /// `crm_error`: explains result codes.
        pub mod codes {
            pub use systole_cli::tools::codes::run;
        }
        /// `crm_mon`: cluster status as text, XML or HTML, once or continuously.
        pub mod crm_mon {
            pub use systole_cli::tools::crm_mon::run;
        }
        /// `crm_verify`: checks a configuration against the schema and the policy engine.
        pub mod crm_verify {
            pub use systole_cli::tools::crm_verify::run;
        }
        /// `crmadmin`: lists the nodes, the DC and the controller state.
        pub mod crmadmin {
            pub use systole_cli::tools::crmadmin::run;
        }
        /// Stubs for Pacemaker's daemons, which clients run to get metadata and versions.
        pub mod daemon {
            pub use systole_cli::tools::daemon::{
                attrd, based, controld, execd, fenced, pacemakerd, schedulerd,
            };
        }
        /// `crm_diff`: creates a patch from two CIBs, or applies one.
        pub mod diff {
            pub use systole_cli::tools::diff::run;
        }
        /// `iso8601`: parses dates, durations and periods as configuration rules do, and prints
        /// them in full.
        pub mod iso8601 {
            pub use systole_cli::tools::iso8601::run;
        }
        /// `crm_node`: shows the local node's identity and the cluster membership.
        pub mod node {
            pub use systole_cli::tools::node::run;
        }
        /// `crm_report`: collects everything needed to diagnose a problem in one archive.
        pub mod report {
            pub use systole_cli::tools::report::run;
        }
        /// `crm_resource`: lists, explains, moves and cleans up resources, changes single
        /// attributes, and runs agents manually.
        pub mod resource {
            pub use systole_cli::tools::resource::run;
        }
        /// `crm_rule`: checks whether a rule is in effect, now or at another time.
        pub mod rule {
            pub use systole_cli::tools::rule::run;
        }
        /// `crm_shadow`: manages shadow CIBs.
        pub mod shadow {
            pub use systole_cli::tools::shadow::run;
        }
        /// `crm_standby` and `crm_failcount`: shortcuts for the two most commonly used node
        /// attributes.
        pub mod standby {
            pub use systole_cli::tools::standby::{failcount, run};
        }
        /// `stonith_admin`: fences nodes, confirms fencing manually, queries fence devices and
        /// shows the fencing history.
        pub mod stonith_admin {
            pub use systole_cli::tools::stonith_admin::run;
        }
        /// `crm_ticket`: manages tickets, which determine whether this site may run the resources
        /// that depend on them.
        pub mod ticket {
            pub use systole_cli::tools::ticket::run;
        }
    }
    /// Compares Systole's decisions with Pacemaker's: what differs, since when, and why.
    pub mod watch {
        #[doc(hidden)]
        pub use self::{
            ComparisonCase as Case, SchedulerResult as Answer,
            with_legacy_option_names as in_older_words, without_version_specific_rows as rows,
        };
        pub use systole_cli::watch::{
            ComparisonCase, SchedulerResult, with_legacy_option_names,
            without_version_specific_rows,
        };
    }
}
