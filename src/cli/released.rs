//! Deprecated names of methods that earlier releases exported. Each forwards to the renamed method.
//! New code uses the current names.

use crate::failure::Failure;
use crate::rpc::AdminRequest;
use crate::shell::Shell;
use crate::watch::ComparisonCase;

impl Shell {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `print_line`")]
    pub fn say(&mut self, text: &str) -> Result<(), Failure> {
        self.print_line(text)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `confirm`")]
    pub fn ask(&mut self, question: &str) -> Result<bool, Failure> {
        self.confirm(question)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `request_and_print`")]
    pub fn pass(&mut self, request: AdminRequest) -> Result<(), Failure> {
        self.request_and_print(request)
    }
}

impl ComparisonCase<'_> {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `explain`")]
    #[must_use]
    pub fn explained(self) -> Option<String> {
        self.explain()
    }
}
