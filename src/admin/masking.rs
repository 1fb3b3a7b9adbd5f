//! Finds the parameters that the installed agents mark as private.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use crate::agent_paths::agent_search_paths;
use crate::clock::Mono;
use crate::executor::{agent::metadata, metadata_text};
use crate::language::SecretMasker;
use crate::terms::{AgentName, Standard};
use crate::xml::Element;

/// How long the web server keeps an agent's private names.
const CACHE_MS: u64 = 60_000;

/// Returns the masker for all output about this CIB. Agents are queried only if a daemon has written its status,
/// so the output for other files does not depend on the host.
pub fn masker_for(cib: &Element) -> SecretMasker {
    let mut nodes = cib.child("status").into_iter().flat_map(Element::children);
    match nodes.any(|it| it.get("incarnation").is_some()) {
        true => SecretMasker::with_metadata(cib, private_names),
        false => SecretMasker::for_cib(cib),
    }
}

fn private_names(agent: &AgentName) -> Vec<String> {
    static CACHE: Mutex<BTreeMap<AgentName, (Mono, Vec<String>)>> = Mutex::new(BTreeMap::new());
    // Fence agents share their directory with other programs, which must not be run.
    let is_fence_agent = agent.is_fencing() && agent.kind.starts_with("fence_");
    if agent.standard() != Standard::Ocf && !is_fence_agent {
        return Vec::new();
    }
    let cache = || CACHE.lock().unwrap_or_else(PoisonError::into_inner);
    cache().retain(|_, (at, _)| Mono::now().since(*at) < CACHE_MS);
    if let Some((_, names)) = cache().get(agent) {
        return names.clone();
    }
    // The caller's thread may belong to a runtime, in which no other can be started.
    let names = std::thread::scope(|scope| scope.spawn(|| query(agent)).join());
    let names = names.ok().flatten().unwrap_or_default();
    cache().insert(agent.clone(), (Mono::now(), names.clone()));
    names
}

fn query(agent: &AgentName) -> Option<Vec<String>> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .ok()?;
    let text = runtime
        .block_on(metadata_text(&agent_search_paths(), agent))
        .ok()?;
    let parameters = metadata::parse(&text).ok()?.parameters.into_iter();
    Some(
        parameters
            .filter(|it| it.private)
            .map(|it| it.name)
            .collect(),
    )
}
