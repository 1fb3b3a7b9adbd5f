//! A copy of the CIB for dry runs. A change has the same result on the copy as in the cluster.

use crate::{
    access::Access,
    cib::{
        self, Cib, Command, Op, Patch,
        schema::{self, SchemaStrictness},
    },
    clock,
    failure::Failure,
    rpc::{AdminRequest, AdminResponse},
    terms::CrmExit,
    xml::Element,
};

/// A private in-memory CIB.
pub struct InMemoryCib(pub Cib);

impl Access for InMemoryCib {
    fn cib(&mut self) -> Result<Cib, Failure> {
        Ok(self.0.clone())
    }

    fn write(&mut self, command: Command) -> Result<Option<Element>, Failure> {
        let command = command.at(clock::wall_s());
        let applied = cib::apply(&self.0, &command);
        // A CIB of which ACLs hide a part violates the schema before any change. Apply the patch
        // anyway: the daemon validates the whole CIB when the change is committed.
        if let (Err(cib::Error::Schema(_)), Op::Patch, Some(patch)) =
            (&applied.answer, &command.op, &command.input)
            && !schema::check_replicated(&self.0, SchemaStrictness::Lenient).is_empty()
        {
            self.0 = Cib::new(Patch::from_element(patch)?.apply(self.0.root())?);
            return Ok(None);
        }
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
