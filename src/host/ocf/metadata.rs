//! Agent metadata: a table of parameters and actions, rendered as OCF meta-data.

use std::fmt::Write;

/// Metadata of one agent.
#[derive(Debug, Clone, Copy)]
pub struct OcfMetadata {
    /// Agent name.
    pub name: &'static str,
    /// One-line description.
    pub short: &'static str,
    /// Long description.
    pub long: &'static str,
    /// All parameters.
    pub parameters: &'static [Parameter],
    /// Advertised actions and their XML attributes.
    pub actions: &'static [(&'static str, &'static str)],
    /// Internal actions, invoked only by the agent itself.
    pub own: &'static [&'static str],
}

/// Metadata of one parameter.
#[derive(Debug, Clone, Copy)]
pub struct Parameter {
    /// Name, without the `OCF_RESKEY_` prefix.
    pub name: &'static str,
    /// Type: string, integer or boolean.
    pub kind: &'static str,
    /// Default value.
    pub default: Option<&'static str>,
    /// One-line description.
    pub short: &'static str,
    /// Long description.
    pub long: &'static str,
    required: bool,
    unique: bool,
    reloadable: bool,
}

/// Creates an optional parameter. Changing its value restarts the resource.
pub const fn parameter(
    name: &'static str,
    kind: &'static str,
    default: Option<&'static str>,
    short: &'static str,
    long: &'static str,
) -> Parameter {
    Parameter {
        name,
        kind,
        default,
        short,
        long,
        required: false,
        unique: false,
        reloadable: false,
    }
}

impl Parameter {
    /// Marks the parameter as required.
    pub const fn required(self) -> Self {
        Self {
            required: true,
            ..self
        }
    }

    /// Marks the parameter as unique among resources.
    pub const fn unique(self) -> Self {
        Self {
            unique: true,
            ..self
        }
    }

    /// Marks the parameter as changeable without a restart.
    pub const fn reloadable(self) -> Self {
        Self {
            reloadable: true,
            ..self
        }
    }
}

impl OcfMetadata {
    /// Whether the agent supports this action.
    pub(super) fn supports(&self, action: &str) -> bool {
        // Legacy action names used by older clusters.
        ["status", "reload"].contains(&action)
            || self.actions.iter().any(|(name, _)| *name == action)
            || self.own.contains(&action)
    }

    /// Returns the usage line.
    pub(super) fn usage(&self) -> String {
        let names: Vec<&str> = self.actions.iter().map(|(name, _)| *name).collect();
        format!("usage: {} {}", self.name, names.join("|"))
    }

    /// The OCF 1.1 meta-data document.
    pub fn metadata(&self) -> String {
        let mut xml = format!(
            r#"<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd" [
  <!-- OCF 1.1 extends this DTD. -->
  <!ATTLIST parameter reloadable CDATA #IMPLIED unique-group CDATA #IMPLIED>
  <!ATTLIST action name CDATA #REQUIRED>
]>
<resource-agent name="{}" version="1.0">
  <version>1.1</version>
  <longdesc lang="en">{}</longdesc>
  <shortdesc lang="en">{}</shortdesc>
  <parameters>
"#,
            self.name, self.long, self.short
        );
        for parameter in self.parameters {
            let [unique, required, reloadable] =
                [parameter.unique, parameter.required, parameter.reloadable].map(u8::from);
            let default = parameter
                .default
                .map(|default| format!(" default=\"{default}\""))
                .unwrap_or_default();
            let Parameter {
                name,
                kind,
                short,
                long,
                ..
            } = parameter;
            let _ = write!(
                xml,
                r#"    <parameter name="{name}" unique="{unique}" required="{required}" reloadable="{reloadable}">
      <longdesc lang="en">{long}</longdesc>
      <shortdesc lang="en">{short}</shortdesc>
      <content type="{kind}"{default}/>
    </parameter>
"#
            );
        }
        xml.push_str("  </parameters>\n  <actions>\n");
        for (name, attributes) in self.actions {
            let _ = writeln!(xml, r#"    <action name="{name}" {attributes}/>"#);
        }
        xml.push_str("  </actions>\n</resource-agent>");
        xml
    }
}
