//! The pure core of Systole: the CIB, the crm language, the policy engine and the simulation of
//! transitions. Each module imports only the modules declared before it in this file. Nothing here
//! reads a clock, a file or the network, or draws a random number.

pub mod seeded;

pub mod terms;

pub mod xml;

pub mod cib;

pub mod language;

pub mod graph;

pub mod policy;

pub mod simulate;

#[cfg(test)]
use systole_test_support::fixtures;
