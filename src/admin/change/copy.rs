//! A copy of the CIB for dry runs. A change has the same result on the copy as in the cluster.

use crate::{
    access::Access,
    cib::{self, Cib, Command},
    clock,
    failure::Failure,
    rpc::{AdminRequest, AdminResponse},
    terms::CrmExit,
    xml::Element,
};

/// A private in-memory CIB.
pub(super) struct InMemoryCib(pub(super) Cib);

impl Access for InMemoryCib {
    fn cib(&mut self) -> Result<Cib, Failure> {
        Ok(self.0.clone())
    }

    fn write(&mut self, command: Command) -> Result<Option<Element>, Failure> {
        let applied = cib::apply(&self.0, &command.at(clock::wall_s()));
        let result = applied.answer?;
        self.0 = applied.cib;
        Ok(result)
    }

    fn ask(&mut self, _: AdminRequest) -> Result<AdminResponse, Failure> {
        Err(Failure::new(
            CrmExit::DISCONNECTED,
            "this requires a running cluster, not a copy of the CIB",
        ))
    }

    fn live(&self) -> bool {
        false
    }
}
