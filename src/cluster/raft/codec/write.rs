//! Protobuf encoding of writes: CIB commands and cluster changes.

use std::net::SocketAddr;

use super::super::types::{
    AuthorityRecord, ClientWrite, ClusterChange, KeyChange, Level, Member, MemberRole, TokenRecord,
    WriteBody,
};
use super::{
    Protobuf, decode_all, decode_element, decode_optional, decode_required, decode_uuid,
    encode_all, encode_element, require_field,
};
use crate::cib::{Command, Flags, Op, Origin, Target};
use crate::terms::{NodeId, NodeName, Term};
use crate::wire::store;

impl Protobuf for ClientWrite {
    type Message = store::Write;

    fn to_message(&self) -> store::Write {
        use store::write::Body as Proto;
        store::Write {
            client: self.client.as_bytes().to_vec(),
            seq: self.seq,
            term: self.term.map(|term| term.0),
            body: Some(match &self.body {
                WriteBody::Cib(command) => Proto::Cib(command.to_message()),
                WriteBody::Cluster(change) => Proto::Cluster(change.to_message()),
            }),
        }
    }

    fn from_message(message: store::Write) -> Result<Self, String> {
        use store::write::Body as Proto;
        Ok(Self {
            client: decode_uuid(&message.client)?,
            seq: message.seq,
            term: message.term.map(Term),
            body: match require_field(message.body, "a write type")? {
                Proto::Cib(command) => WriteBody::Cib(Box::new(Command::from_message(command)?)),
                Proto::Cluster(change) => WriteBody::Cluster(ClusterChange::from_message(change)?),
            },
        })
    }
}

impl Protobuf for Command {
    type Message = store::Command;

    fn to_message(&self) -> store::Command {
        use store::command::Target as ProtoTarget;
        let (op, commands) = match &self.op {
            Op::Query => (store::Op::Query, Vec::new()),
            Op::Create => (store::Op::Create, Vec::new()),
            Op::Modify => (store::Op::Modify, Vec::new()),
            Op::Replace => (store::Op::Replace, Vec::new()),
            Op::Delete => (store::Op::Delete, Vec::new()),
            Op::DeleteAll => (store::Op::DeleteAll, Vec::new()),
            Op::Erase => (store::Op::Erase, Vec::new()),
            Op::Bump => (store::Op::Bump, Vec::new()),
            Op::Patch => (store::Op::Patch, Vec::new()),
            Op::Upgrade => (store::Op::Upgrade, Vec::new()),
            Op::CommitTransaction(commands) => (store::Op::Transaction, encode_all(commands)),
        };
        store::Command {
            op: op.into(),
            target: match &self.target {
                Target::Whole => None,
                Target::Section(name) => Some(ProtoTarget::Section(name.clone())),
                Target::XPath(path) => Some(ProtoTarget::Xpath(path.clone())),
            },
            input: self.input.as_ref().map(encode_element),
            flags: Some(self.flags.to_message()),
            origin: Some(self.origin.to_message()),
            time_s: self.time_s,
            commands,
        }
    }

    fn from_message(message: store::Command) -> Result<Self, String> {
        use store::command::Target as ProtoTarget;
        let op = match store::Op::try_from(message.op).unwrap_or_default() {
            store::Op::Unknown => return require_field(None, "a CIB request"),
            store::Op::Query => Op::Query,
            store::Op::Create => Op::Create,
            store::Op::Modify => Op::Modify,
            store::Op::Replace => Op::Replace,
            store::Op::Delete => Op::Delete,
            store::Op::DeleteAll => Op::DeleteAll,
            store::Op::Erase => Op::Erase,
            store::Op::Bump => Op::Bump,
            store::Op::Patch => Op::Patch,
            store::Op::Upgrade => Op::Upgrade,
            store::Op::Transaction => Op::CommitTransaction(decode_all(message.commands)?),
        };
        Ok(Self {
            op,
            target: match message.target {
                None => Target::Whole,
                Some(ProtoTarget::Section(name)) => Target::Section(name),
                Some(ProtoTarget::Xpath(path)) => Target::XPath(path),
            },
            input: message.input.as_deref().map(decode_element).transpose()?,
            flags: Flags::from_message(message.flags.unwrap_or_default())?,
            origin: Origin::from_message(message.origin.unwrap_or_default())?,
            time_s: message.time_s,
        })
    }
}

impl Protobuf for Flags {
    type Message = store::Flags;

    fn to_message(&self) -> store::Flags {
        store::Flags {
            multiple: self.multiple,
            can_create: self.can_create,
            score: self.score,
            from_zero: self.from_zero,
            no_children: self.no_children,
            dry_run: self.dry_run,
            as_received: self.as_received,
            digest: self.digest.clone(),
        }
    }

    fn from_message(message: store::Flags) -> Result<Self, String> {
        Ok(Self {
            multiple: message.multiple,
            can_create: message.can_create,
            score: message.score,
            from_zero: message.from_zero,
            no_children: message.no_children,
            dry_run: message.dry_run,
            as_received: message.as_received,
            digest: message.digest,
        })
    }
}

impl Protobuf for Origin {
    type Message = store::Origin;

    fn to_message(&self) -> store::Origin {
        store::Origin {
            node: self.node.clone(),
            client: self.client.clone(),
            user: self.user.clone(),
            uid: self.uid,
            groups: self.groups.clone(),
            comment: self.comment.clone(),
        }
    }

    fn from_message(message: store::Origin) -> Result<Self, String> {
        Ok(Self {
            node: message.node,
            client: message.client,
            user: message.user,
            uid: message.uid,
            groups: message.groups,
            comment: message.comment,
        })
    }
}

fn encode_addresses(all: &[SocketAddr]) -> Vec<String> {
    all.iter().map(ToString::to_string).collect()
}

fn decode_addresses(addresses: &[String]) -> Result<Vec<SocketAddr>, String> {
    let parse = |text: &String| text.parse().map_err(|e| format!("`{text}`: {e}"));
    addresses.iter().map(parse).collect()
}

fn encode_role(role: MemberRole) -> i32 {
    let role = match role {
        MemberRole::Voter => store::Role::Voter,
        MemberRole::Learner => store::Role::Learner,
        MemberRole::Witness => store::Role::Witness,
    };
    role.into()
}

fn decode_role(role: i32) -> Result<MemberRole, String> {
    match store::Role::try_from(role).unwrap_or_default() {
        store::Role::Unknown => require_field(None, "a role"),
        store::Role::Voter => Ok(MemberRole::Voter),
        store::Role::Learner => Ok(MemberRole::Learner),
        store::Role::Witness => Ok(MemberRole::Witness),
    }
}

impl Protobuf for Member {
    type Message = store::Member;

    fn to_message(&self) -> store::Member {
        store::Member {
            id: self.id.0,
            name: self.name.to_string(),
            addresses: encode_addresses(&self.addresses),
            role: encode_role(self.role),
            key: self.key.clone(),
        }
    }

    fn from_message(message: store::Member) -> Result<Self, String> {
        Ok(Self {
            id: NodeId(message.id),
            name: NodeName::from(message.name),
            addresses: decode_addresses(&message.addresses)?,
            role: decode_role(message.role)?,
            key: message.key,
        })
    }
}

impl Protobuf for TokenRecord {
    type Message = store::Token;

    fn to_message(&self) -> store::Token {
        let used = |(key, id): &(String, NodeId)| store::Used {
            key: key.clone(),
            id: id.0,
        };
        store::Token {
            hash: self.hash.clone(),
            expires_s: self.expires_s,
            role: encode_role(self.role),
            used: self.used.as_ref().map(used),
            remote: self.remote.as_ref().map(ToString::to_string),
        }
    }

    fn from_message(message: store::Token) -> Result<Self, String> {
        Ok(Self {
            hash: message.hash,
            expires_s: message.expires_s,
            role: decode_role(message.role)?,
            used: message.used.map(|used| (used.key, NodeId(used.id))),
            remote: message.remote.map(NodeName::from),
        })
    }
}

impl Protobuf for AuthorityRecord {
    type Message = store::Authority;

    fn to_message(&self) -> store::Authority {
        store::Authority {
            fingerprint: self.fingerprint.clone(),
            pem: self.pem.clone(),
        }
    }

    fn from_message(message: store::Authority) -> Result<Self, String> {
        Ok(Self {
            fingerprint: message.fingerprint,
            pem: message.pem,
        })
    }
}

impl Protobuf for ClusterChange {
    type Message = store::ClusterChange;

    fn to_message(&self) -> store::ClusterChange {
        use store::cluster_change::Change;
        let change = match self {
            Self::Found {
                name,
                uuid,
                member,
                now_s,
            } => Change::Found(store::Found {
                name: name.clone(),
                uuid: uuid.as_bytes().to_vec(),
                member: Some(member.to_message()),
                now_s: *now_s,
            }),
            Self::AddToken(token) => Change::AddToken(token.to_message()),
            Self::DropToken { hash } => Change::DropToken(hash.clone()),
            Self::Join {
                hash,
                now_s,
                name,
                addresses: at,
                key,
                speaks,
            } => Change::Join(store::Join {
                hash: hash.clone(),
                now_s: *now_s,
                name: name.to_string(),
                addresses: encode_addresses(at),
                key: key.clone(),
                speaks: speaks.0,
            }),
            Self::Enrol { hash, now_s, key } => Change::Enrol(store::Enrol {
                hash: hash.clone(),
                now_s: *now_s,
                key: key.clone(),
            }),
            Self::Remove { id, now_s } => Change::Remove(store::Remove {
                id: id.0,
                now_s: *now_s,
            }),
            Self::SetRole { id, role: to } => Change::SetRole(store::SetRole {
                id: id.0,
                role: encode_role(*to),
            }),
            Self::TwoNode { on } => Change::TwoNode(*on),
            Self::SetAddresses { id, addresses: at } => Change::SetAddresses(store::SetAddresses {
                id: id.0,
                addresses: encode_addresses(at),
            }),
            Self::Keys(change) => encode_key_change(change),
            Self::Try { command, within_s } => Change::Try(store::Try {
                command: Some(command.to_message()),
                within_s: *within_s,
            }),
            Self::EndTrial {
                number,
                keep,
                origin,
                now_s,
            } => Change::EndTrial(store::EndTrial {
                number: *number,
                keep: *keep,
                origin: Some(origin.to_message()),
                now_s: *now_s,
            }),
            Self::Raise { level, speaks } => {
                let speaks = speaks.iter().map(|(id, level)| store::Speaks {
                    id: id.0,
                    level: level.0,
                });
                Change::Raise(store::Raise {
                    level: level.0,
                    speaks: speaks.collect(),
                })
            }
        };
        store::ClusterChange {
            change: Some(change),
        }
    }

    fn from_message(message: store::ClusterChange) -> Result<Self, String> {
        use store::cluster_change::Change;
        Ok(match require_field(message.change, "a cluster change")? {
            Change::Found(it) => Self::Found {
                name: it.name,
                uuid: decode_uuid(&it.uuid)?,
                member: decode_required(it.member, "a member")?,
                now_s: it.now_s,
            },
            Change::AddToken(token) => Self::AddToken(Protobuf::from_message(token)?),
            Change::DropToken(hash) => Self::DropToken { hash },
            Change::Join(it) => Self::Join {
                hash: it.hash,
                now_s: it.now_s,
                name: NodeName::from(it.name),
                addresses: decode_addresses(&it.addresses)?,
                key: it.key,
                speaks: Level(it.speaks),
            },
            Change::Enrol(it) => Self::Enrol {
                hash: it.hash,
                now_s: it.now_s,
                key: it.key,
            },
            Change::Remove(it) => Self::Remove {
                id: NodeId(it.id),
                now_s: it.now_s,
            },
            Change::SetRole(it) => Self::SetRole {
                id: NodeId(it.id),
                role: decode_role(it.role)?,
            },
            Change::TwoNode(on) => Self::TwoNode { on },
            Change::SetAddresses(it) => Self::SetAddresses {
                id: NodeId(it.id),
                addresses: decode_addresses(&it.addresses)?,
            },
            Change::Uses(it) => Self::Keys(KeyChange::Uses {
                id: NodeId(it.id),
                generation: it.generation,
                key: it.key,
                issuer: it.issuer,
                until_s: it.until_s,
            }),
            Change::Trusts(it) => Self::Keys(KeyChange::Trusts {
                id: NodeId(it.id),
                authorities: it.authorities.into_iter().collect(),
            }),
            Change::AddAuthority(it) => Self::Keys(KeyChange::AddAuthority {
                present: decode_required(it.present, "a CA")?,
                new: decode_required(it.new, "a CA")?,
            }),
            Change::DropAuthority(fingerprint) => {
                Self::Keys(KeyChange::DropAuthority { fingerprint })
            }
            Change::Try(it) => Self::Try {
                command: Box::new(decode_required(it.command, "a CIB request")?),
                within_s: it.within_s,
            },
            Change::EndTrial(it) => Self::EndTrial {
                number: it.number,
                keep: it.keep,
                origin: decode_optional(it.origin)?.unwrap_or_default(),
                now_s: it.now_s,
            },
            Change::Raise(it) => Self::Raise {
                level: Level(it.level),
                speaks: it
                    .speaks
                    .into_iter()
                    .map(|it| (NodeId(it.id), Level(it.level)))
                    .collect(),
            },
        })
    }
}

fn encode_key_change(change: &KeyChange) -> store::cluster_change::Change {
    use store::cluster_change::Change;
    match change {
        KeyChange::Uses {
            id,
            generation,
            key,
            issuer,
            until_s,
        } => Change::Uses(store::Uses {
            id: id.0,
            generation: *generation,
            key: key.clone(),
            issuer: issuer.clone(),
            until_s: *until_s,
        }),
        KeyChange::Trusts { id, authorities } => Change::Trusts(store::Trusts {
            id: id.0,
            authorities: authorities.iter().cloned().collect(),
        }),
        KeyChange::AddAuthority { present, new } => Change::AddAuthority(store::AddAuthority {
            present: Some(present.to_message()),
            new: Some(new.to_message()),
        }),
        KeyChange::DropAuthority { fingerprint } => Change::DropAuthority(fingerprint.clone()),
    }
}
