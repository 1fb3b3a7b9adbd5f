//! What people see and rely on, tried with the program itself: one test program, since each one more is linked with all of
//! the library.

#[path = "../support/fixtures.rs"]
mod fixtures;
mod one_node;

mod admission;
mod agents;
mod attributes_live;
mod brought;
mod clients;
mod crm_live;
mod crm_operate;
mod doors;
mod examples;
mod fencing_live;
mod first_day;
mod import;
mod interface;
mod languages;
mod launcher;
mod library;
mod manual;
mod metrics;
mod ocf_tester;
mod page;
mod pages;
mod proto;
mod released;
mod rights;
mod rules;
mod schemas;
mod terminal;
mod tidy;
mod upgrade;
mod watch;
