//! What follows from the state of a cluster: what is wrong with it, why it is so, what will happen.
//! Enters: a CIB, and what the daemon and the nodes say beside it.
//! Leaves: findings, reasons and forecasts as data, with their texts.
//! May touch: agents on this machine, which are asked for their parameters; nothing else.

pub(crate) mod board;
pub(crate) mod check;
pub(crate) mod doctor;
pub(crate) mod events;
pub(crate) mod explain;
pub(crate) mod forecast;
pub(crate) mod service;
pub(crate) mod shots;
pub(crate) mod takeover;
pub(crate) mod trouble;
pub(crate) mod underway;
pub(crate) mod votes;
