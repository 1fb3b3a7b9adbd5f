//! The configuration in a form that can be sent back: passwords appear as `******`, and that value
//! leaves them unchanged.

use super::problem::Problem;
use super::request::{Answer, Ask};
use crate::language::Secrets;
use crate::xml::write;
use systole_admin::access::Access as _;
use systole_admin::show::changes::text_of;

/// Returns the configuration in crm shell syntax, or as XML with `?as=xml`.
pub(super) fn get(ask: &mut Ask) -> Result<Answer, Problem> {
    let cib = ask.seen.cib()?;
    let Some(configuration) = cib.configuration() else {
        return Ok(Answer::Text("text/x-crm", String::new()));
    };
    Ok(match ask.given("as") {
        Some("xml") => {
            let masked = Secrets::default().masked(configuration);
            Answer::Text("application/xml", write::pretty(&masked))
        }
        _ => Answer::Text("text/x-crm", text_of(configuration)),
    })
}
