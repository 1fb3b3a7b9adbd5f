//! Parameters that an operator has changed in a resource. They apply for as long as the file's own
//! parameters stay the same. Pure.

use std::collections::BTreeMap;

use super::config::Config;
use crate::ocf::Env;
use crate::pair_control::digest;

/// By resource id: the digest of the file's parameters, and what replaces them.
#[derive(Default)]
pub(super) struct Overrides(BTreeMap<String, (String, Option<Env>)>);

impl Overrides {
    /// Applies the overrides to a file that was just read.
    pub(super) fn reapply(&mut self, config: &mut Config) {
        let instances = config.instances.values().map(|it| (&it.id, &it.params));
        let all = instances.chain(config.servers.iter().map(|(id, it)| (id, &it.params)));
        let new = all
            .map(|(id, params)| (id.clone(), (digest(params), None)))
            .collect();
        for (id, (base, params)) in std::mem::replace(&mut self.0, new) {
            let _ = params.map(|it| self.set(config, &id, &base, it));
        }
    }

    /// Applies the parameters of a resource that was generated from those with the digest `base`.
    /// Returns whether anything has changed.
    pub(super) fn set(
        &mut self,
        config: &mut Config,
        id: &str,
        base: &str,
        params: Env,
    ) -> Result<bool, String> {
        let Some((_, own)) = self.0.get_mut(id).filter(|it| it.0 == base) else {
            return Ok(false);
        };
        let wanted = (digest(&params) != base).then(|| params.clone());
        if *own == wanted {
            return Ok(false);
        }
        *own = wanted;
        let old = replace(config, id, params);
        let result = config.check().map(|()| true).map_err(|it| it.1);
        result.inspect_err(|_| drop(replace(config, id, old)))
    }
}

fn replace(config: &mut Config, id: &str, params: Env) -> Env {
    if let Some(it) = config.instances.values_mut().find(|it| it.id == id) {
        it.priority = params
            .get("priority")
            .and_then(|it| it.parse().ok())
            .unwrap_or(it.priority);
        return std::mem::replace(&mut it.params, params);
    }
    config
        .servers
        .get_mut(id)
        .map(|it| std::mem::replace(&mut it.params, params))
        .unwrap_or_default()
}
