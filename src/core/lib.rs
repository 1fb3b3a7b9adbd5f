//! The pure core of Systole: what a cluster is, what it should do, and what would become of it. The rooms, in reading order; a room
//! imports only rooms above it. Nothing here reads a clock, a file or the network, or draws a random number.

pub mod seeded;

pub mod terms;

pub mod xml;

pub mod cib;

pub mod language;

pub mod graph;

pub mod policy;

pub mod simulate;

#[cfg(test)]
#[path = "../../tests/support/fixtures.rs"]
mod fixtures;
