//! End-to-end tests of user-facing behaviour, run against the binary. They share one test program,
//! because each additional one would have to link the whole library.

mod admission;
mod agents;
mod attributes_live;
mod backup;
mod bounded_input;
mod clients;
mod compatibility;
mod concurrent_changes;
mod config_entry_points;
mod crm_live;
mod crm_operate;
mod daemon_environment;
mod doc_links;
mod examples;
mod explain_questions;
mod fencing_live;
mod first_use;
mod force_quorum;
mod foreign_input;
mod guard_replacement;
mod i18n;
mod import;
mod join_tokens;
mod launcher;
mod library;
mod man_pages;
mod metrics;
mod ocf_tester;
mod package_scripts;
mod permissions;
mod proto;
mod rest_api;
mod roles;
mod rules;
mod safe_defaults;
mod sample_inputs;
mod schemas;
mod terminal;
mod tidy;
mod tiers;
mod tool_reads;
mod two_node_live;
mod upgrade;
mod watch;
mod web_ui;

mod reference;

use systole_test_support::{fixtures, loopback, released, wait};

const SYSTOLE: &str = env!("CARGO_BIN_EXE_systole");
