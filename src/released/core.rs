//! The modules of `systole-core`, except the policy engine.

#![allow(deprecated, reason = "deprecated items stay exported")]

/// The cluster information base (CIB): configuration and status in one versioned document.
pub mod cib {
    #[doc(hidden)]
    pub use self::apply_with_strictness as apply_by;
    pub use systole_core::cib::{
        Applied, Change, Cib, Command, Error, Flags, Op, Origin, Patch, Preview, SCHEMA, Target,
        Version, Violation, apply, apply_to_file, apply_with_strictness, is_change, preview, query,
    };
    /// Access control lists.
    pub mod acl {
        #[doc(hidden)]
        pub use self::AccessLevel as Right;
        pub use systole_core::cib::acl::{AccessLevel, Acl};
    }
    /// Typed views of the configuration that several modules share.
    pub mod config {
        /// The limit on the length of dependency chains.
        pub mod chains {
            #[doc(hidden)]
            pub use self::OverlongChain as TooLong;
            pub use systole_core::cib::config::chains::{
                LIMIT, OverlongChain, check, count_resources,
            };
        }
        /// Resources referenced by a constraint.
        pub mod constraint {
            #[doc(hidden)]
            pub use self::{RESOURCE_ATTRIBUTES as ENDS, referenced_resources as named};
            pub use systole_core::cib::config::constraint::{
                RESOURCE_ATTRIBUTES, referenced_resources,
            };
        }
        /// Maps cluster options to Pacemaker's daemons.
        pub mod daemon {
            pub use systole_core::cib::config::daemon::Daemon;
        }
        /// Parameters common to all fence devices.
        pub mod device {
            pub use systole_core::cib::config::device::PARAMETERS;
        }
        /// Cluster members in the `<nodes>` section: checks that the policy engine sees every
        /// member, and adapts an imported configuration to the current members.
        pub mod members {
            #[doc(hidden)]
            pub use self::{
                ExclusionReason as LeftOut, exclusion_reason as left_out,
                merge_imported_nodes as kept,
            };
            pub use systole_core::cib::config::members::{
                ExclusionReason, exclusion_reason, merge_imported_nodes,
            };
        }
        /// Location constraints created by `move` and `ban`.
        pub mod moves {
            pub use systole_core::cib::config::moves::Move;
        }
        /// Configured nodes.
        pub mod node {
            pub use systole_core::cib::config::node::{Kind, Node, all, find};
        }
        /// Name-value sets (`meta_attributes`, `instance_attributes`, `cluster_property_set`, ...)
        /// for callers that cannot evaluate rules.
        pub mod nvset {
            pub use systole_core::cib::config::nvset::{
                BOOTSTRAP, pairs, resolve, sets, value, values,
            };
        }
        /// The table of cluster options: name, former name, type, default and help text.
        pub mod options {
            pub use systole_core::cib::config::options::{
                Audience, ClusterOption, Kind, OPTIONS, boolean, configured, duration_ms, find,
                integer, span_ms, value,
            };
        }
        /// Fencing topology: the devices that must all succeed to fence a target, and the levels to
        /// fall back to.
        pub mod topology {
            pub use systole_core::cib::config::topology::{Level, Target, levels};
        }
    }
    /// The difference between two CIBs, as a value and as the XML that clients exchange (patch
    /// format 2).
    pub mod patch {
        pub use systole_core::cib::patch::{Change, Patch, diff, diff_in_order, path_below};
    }
    /// Schema validation.
    pub mod schema {
        #[doc(hidden)]
        pub use self::{
            SchemaStrictness as Measure, next_valid_schema as next_fitting,
            unparsable_values as unreadable,
        };
        pub use systole_core::cib::schema::{
            SchemaStrictness, check, check_replicated, names, next_valid_schema, rng,
            unparsable_values, version,
        };
    }
    /// The status section: node state, operation history and attributes.
    pub mod status {
        /// Transient node attributes, including fail counts.
        pub mod attribute {
            #[doc(hidden)]
            pub use self::{
                FailCountIncrement as Increment, delete_all as forget_all,
                resources_with_failures as counted,
            };
            pub use systole_core::cib::status::attribute::{
                FEATURE_SET, FailCountIncrement, clear_failures, delete_all, fail_count_name,
                failed, get, last_failure_name, resources_with_failures, set,
            };
            #[doc(hidden)]
            pub use systole_core::cib::status::attribute::{
                SHUTDOWN_REQUESTER, request_shutdown, sanitize,
            };
        }
        /// Selects what a cleanup clears on a node.
        pub mod cleanup {
            #[doc(hidden)]
            pub use self::resources_to_clean as to_forget;
            pub use systole_core::cib::status::cleanup::resources_to_clean;
        }
        /// Typed operation history entries, and extraction of the entries that a patch wrote.
        pub mod history {
            #[doc(hidden)]
            pub use self::WrittenEntry as Written;
            pub use systole_core::cib::status::history::{Entry, WrittenEntry, of_node, written};
        }
        /// A node's `<node_state>`: membership, daemon status, join state and expected state.
        pub mod node_state {
            #[doc(hidden)]
            pub use self::{
                MembershipUpdate as Membership, NodeIdentity as Place,
                delete_history as forget_history,
            };
            #[doc(hidden)]
            pub use systole_core::cib::status::node_state::{
                BOOT_ID_ATTRIBUTE, FENCED_BOOT_ID_ATTRIBUTE, never_started_command,
            };
            pub use systole_core::cib::status::node_state::{
                CONNECTION, CONNECTION_HOST, MembershipUpdate, NodeIdentity, NodeState, PROBE_ALL,
                delete_history, fenced, remove,
            };
        }
        /// Turns executor results into writes to the status section.
        pub mod record {
            #[doc(hidden)]
            pub use self::{
                FailCountOffsets as Counting, delete_resource_history as forgotten,
                merge_history as known, require_incarnation as in_life,
            };
            pub use systole_core::cib::status::record::{
                Digests, Execution, FailCountOffsets, cancelled, cleaned, delete_resource_history,
                failures_cleared, merge_history, pending, require_incarnation, result, results,
                withdrawn,
            };
            #[doc(hidden)]
            pub use systole_core::cib::status::record::{STOP_TIME_ATTRIBUTE, stop_time};
        }
    }
    /// Upgrades configurations from older schemas to the latest.
    pub mod upgrade {
        #[doc(hidden)]
        pub use self::{
            convert_obsolete_syntax as todays_words, option_replacement as option_today,
            prepare_for_validation as to_check, to_current_syntax as understood,
            upgrade_from_inferred_schema as recalled,
        };
        pub use systole_core::cib::upgrade::{
            convert_obsolete_syntax, is_latest, latest, option_replacement, prepare_for_validation,
            schema_of, to_current_syntax, upgrade_from_inferred_schema,
        };
    }
}

/// The transition graph as a value: the actions to execute, their nodes and their dependencies.
pub mod graph {
    #[doc(hidden)]
    pub use self::DotGraph as Drawing;
    pub use systole_core::graph::{
        Action, ActionId, ActionKind, Delay, DotEdge, DotGraph, DotNode, Graph, NodeMaintenance,
        NodeRef, Point, ReadError, RscRef, Rule, Synapse, Task, Violation, check, check_against,
        read, svg, write,
    };
}

/// The crm shell configuration language: conversion between statements and CIB elements.
pub mod language {
    #[doc(hidden)]
    pub use self::{
        ObjectSection as Place, RedirectedConstraint as Followed, SecretMasker as Secrets,
        StatementToken as Word, closest_match as meant,
    };
    pub use systole_core::language::{
        Document, KEYWORDS, Mode, Object, ObjectSection, RedirectedConstraint, SECRET_WORDS,
        SECTIONS, SecretMasker, Statement, StatementToken, SyntaxError, closest_match, differences,
        is_id, parse_all, parse_statement, print_object, split_score, statements, value_text,
    };
    /// Masks secret values for every output.
    pub mod secret {
        #[doc(hidden)]
        pub use self::{
            SECRET_NAME_PATTERN as WORDS, SecretMasker as Secrets, UNKNOWN_VALUE_HINT as CURE,
        };
        #[doc(hidden)]
        pub use systole_core::language::secret::mask_values;
        pub use systole_core::language::secret::{
            MASK, SECRET_NAME_PATTERN, SecretMasker, UNKNOWN_VALUE_HINT, has_mask, unknown, unmask,
        };
    }
}

/// **Not for new programs.** Deliberately seeded bugs, used to verify that the simulation detects
/// them.
pub mod seeded {
    pub use systole_core::seeded::Bug;
    #[cfg(any(debug_assertions, feature = "simulation"))]
    pub use systole_core::seeded::seed;
    pub use systole_core::seeded::seeded;
}

/// Simulation: injects events into a copy of the CIB and executes a transition graph on that copy.
pub mod simulate {
    #[doc(hidden)]
    pub use self::{
        ExecutionResult as Executed, HistoryRecord as History, InvalidOpSpec as BadSpec,
        KnownResources as Known, TransitionEnd as Ending, WorkingCib as Draft,
    };
    pub use systole_core::simulate::{
        Error, ExecutionResult, HistoryRecord, Injections, InvalidOpSpec, KnownResources,
        Modification, OpSpec, Step, TransitionEnd, WorkingCib, execute, inject, step_text,
    };
}

/// Basic domain types.
pub mod terms {
    #[doc(hidden)]
    pub use self::LeaseExpiryPolicy as Pledge;
    pub use systole_core::terms::{
        AgentName, Comparison, CrmExit, DateTime, Disks, Duration, ExecStatus, FEATURE_SET,
        FenceAction, Fields, HealthScores, InvalidDate, InvalidKey, LeaseExpiryPolicy, NodeId,
        NodeName, OcfExit, OpKey, Role, RscId, Score, Standard, Str, Term, TransitionKey,
        TransitionMagic, Verb,
    };
    /// Detects and decodes the encoding of input files.
    pub mod encoding {
        #[doc(hidden)]
        pub use self::{DecodeError as Illegible, DecodedFile as Written};
        pub use systole_core::terms::encoding::{DecodeError, DecodedFile, read};
    }
    /// Parses and formats time spans such as `20s`, `5min`, `PT1M` and `100ms`.
    pub mod span {
        #[doc(hidden)]
        pub use self::InvalidTimeSpan as InvalidSpan;
        pub use systole_core::terms::span::{
            InvalidTimeSpan, MAX_MS, ms_or_zero, ms_to_s, parse_ms, readable,
        };
    }
    /// Lenient, Pacemaker-compatible parsing of booleans, integers, versions and node names.
    pub mod text {
        #[doc(hidden)]
        pub use self::ScannedInteger as Scanned;
        pub use systole_core::terms::text::{
            ScannedInteger, Str, at_least, boolean, compare_names, compare_versions, integer,
            is_true, scan_integer,
        };
    }
}

/// An ordered XML tree that is cheap to clone, with a parser and a canonical serializer.
pub mod xml {
    pub use systole_core::xml::{
        Element, Limits, Node, ReadError, XPath, XPathError, forbidden, id_of, is_id, parse,
    };
    /// Digests for comparing CIBs, files and operations: MD5 of the canonical form, in lower-case
    /// hex.
    pub mod digest {
        pub use systole_core::xml::digest::{bytes, on_disk, operation, v2};
    }
    /// XML parser with source positions.
    pub mod read {
        pub use systole_core::xml::read::{Limits, Problem, ReadError, parse};
    }
    /// XML serialization: compact with no added whitespace, or indented by two spaces.
    pub mod write {
        pub use systole_core::xml::write::{compact, escape, pretty, write_compact};
    }
    /// The subset of XPath 1.0 that cluster tools and ACLs use: location paths with all axes but
    /// the namespace ones, predicates, unions, comparisons, `+` and `-`, and the core string, count
    /// and name functions.
    pub mod xpath {
        pub use systole_core::xml::xpath::{Match, XPath, XPathError, literal};
    }
}
