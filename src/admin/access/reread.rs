//! Reads of the whole CIB that return only what has changed since the client's previous one. A
//! command that checks a change and waits for it reads five times or more.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::cib::{Cib, Patch, patch};
use crate::rpc::{AdminRequest, EXCERPT_CALL};
use crate::xml::Element;

/// A longer patch takes longer to apply than the CIB to parse.
const MAX_CHANGES: usize = 2_000;

/// The body of the request, which is an excerpt call. The response is a CIB or a patch.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Reread {
    /// The id of the copy that the client has.
    pub known: Option<Uuid>,
    /// The id of the copy that it will have. It is random, so no other client can name it.
    pub next: Uuid,
}

impl Reread {
    pub(super) fn request(self) -> AdminRequest {
        AdminRequest::Call(EXCERPT_CALL.into(), serde_json::json!(self))
    }
}

/// Returns the response for a client that has `known`.
pub fn response(known: Option<&Element>, current: &Element) -> Element {
    let patch = known.and_then(|known| {
        let patch = patch::diff_in_order(known, current);
        (patch.changes.len() <= MAX_CHANGES && patch.apply(known).ok()? == *current)
            .then_some(patch)
    });
    patch.map_or_else(|| current.clone(), |it| it.to_element())
}

/// Returns the CIB that a response stands for.
pub(super) fn resolve(known: Option<&Cib>, response: Element) -> Option<Cib> {
    if !response.is("diff") {
        return Some(Cib::new(response));
    }
    let patch = Patch::from_element(&response).ok()?;
    patch.apply(known?.root()).ok().map(Cib::new)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::{Limits, parse, write::compact};

    #[test]
    fn client_gets_the_current_cib_from_a_patch() {
        let cib = |resources: &str, epoch: u32| {
            let text = format!(
                "<cib epoch='{epoch}'><configuration><resources>{resources}</resources>\
                 <nodes><node id='unchanged'/></nodes></configuration></cib>"
            );
            parse(&text, &Limits::CIB).unwrap()
        };
        let known = cib("<primitive id='a' x='1' y='2'/><primitive id='b'/>", 2);
        for current in [
            known.clone(),
            cib(
                "<primitive id='b'/><!-- new --><primitive id='c'/><primitive id='a'/>",
                3,
            ),
            // An isolated node's CIB changes without a new version, and the version may go back.
            cib("<primitive id='a' y='2' x='1'/>", 2),
            cib("", 1),
        ] {
            let sent = compact(&response(Some(&known), &current));
            assert!(!sent.contains("unchanged"), "{sent}");
            let received = parse(&sent, &Limits::CIB).unwrap();
            let read = resolve(Some(&Cib::new(known.clone())), received).unwrap();
            assert_eq!(compact(read.root()), compact(&current));
        }
    }
}
