//! Methods that earlier releases exported under names that have since changed. Each method forwards
//! to its replacement. New code uses the current names.

use std::io::{IsTerminal, Write};

use crate::failure::Failure;
use crate::out::OutputWriter;
use crate::rpc::ClusterStatus;
use crate::show::{FencingHistoryView, TextPage};

impl Failure {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `with_hint`")]
    #[must_use]
    pub fn cure(self, help: impl Into<String>) -> Self {
        self.with_hint(help)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `print`")]
    pub fn tell(&self, errors: &mut OutputWriter, colour: bool) {
        self.print(errors, colour)
    }
}

impl OutputWriter {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `from_stream`")]
    pub fn on(stream: impl Write + IsTerminal + 'static) -> Self {
        Self::from_stream(stream)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `from_writer`")]
    pub fn to(writer: impl Write + 'static) -> Self {
        Self::from_writer(writer)
    }
}

impl FencingHistoryView {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `fetch`")]
    pub fn of(cluster: Option<&ClusterStatus>) -> Self {
        Self::fetch(cluster)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `without_resolved_failures`")]
    #[must_use]
    pub fn unmended(&self) -> Self {
        self.without_resolved_failures()
    }
}

impl TextPage {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `ensure_blank_line`")]
    pub fn space(&mut self) {
        self.ensure_blank_line()
    }
}
