//! The configuration in a form that a client can edit and send back. Passwords appear as
//! `******`; sending that value back leaves the password unchanged.

use super::problem::Problem;
use super::request::{ApiRequest, ApiResponse};
use crate::xml::write;
use systole_admin::access::Access as _;
use systole_admin::show::changes::masked_text;

/// Returns the configuration in crm shell syntax, or as XML with `?as=xml`.
pub(super) fn get(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let cib = request.access.cib()?;
    let Some(configuration) = cib.configuration() else {
        return Ok(ApiResponse::Text("text/x-crm", String::new()));
    };
    let secrets = request.access.secrets()?;
    Ok(match request.optional_param("as") {
        Some("xml") => {
            let masked = secrets.masked(configuration);
            ApiResponse::Text("application/xml", write::pretty(&masked))
        }
        _ => ApiResponse::Text("text/x-crm", masked_text(&secrets, configuration)),
    })
}
