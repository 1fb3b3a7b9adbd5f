//! Protobuf encoding of the replicated state.

use std::sync::Arc;

use super::super::confirmed_commit::UnconfirmedChange;
use super::super::dedup::{ClientResponses, Dedup};
use super::super::history::{History, HistoryEntry};
use super::super::snapshot::SnapshotState;
use super::super::types::{Credential, Level};
use super::super::{AffectedObject, ObjectChangeKind};
use super::{
    Protobuf, decode_all, decode_element, decode_required, decode_uuid, encode_all, encode_element,
    require_field,
};
use crate::terms::NodeId;
use crate::wire::store;

impl Protobuf for SnapshotState {
    type Message = store::State;

    fn to_message(&self) -> store::State {
        let client = |(id, it): (&uuid::Uuid, &ClientResponses)| store::Client {
            id: id.as_bytes().to_vec(),
            newest: it.newest,
            answers: it
                .responses
                .iter()
                .map(|(seq, response)| store::Answered {
                    seq: *seq,
                    answer: Some(response.to_message()),
                })
                .collect(),
            floor: it.floor,
        };
        let credential = |(id, it): &(NodeId, Credential)| store::Credential {
            id: id.0,
            generation: it.generation,
            key: it.key.clone(),
            issuer: it.issuer.clone(),
            until_s: it.until_s,
            trusts: it.trusts.iter().cloned().collect(),
        };
        store::State {
            format: self.format,
            level: self.level.0,
            name: self.name.clone(),
            uuid: self.uuid.map(|uuid| uuid.as_bytes().to_vec()),
            cib: self.cib.clone(),
            members: encode_all(&self.members),
            next_id: self.next_id.0,
            tokens: encode_all(&self.tokens),
            history: Some(self.history.to_message()),
            trial: self.trial.as_ref().map(|trial| trial.to_message()),
            clients: self.dedup.clients.iter().map(client).collect(),
            two_node: self.two_node,
            credentials: self.credentials.iter().map(credential).collect(),
            authorities: encode_all(&self.authorities),
        }
    }

    fn from_message(message: store::State) -> Result<Self, String> {
        let mut dedup = Dedup::default();
        for client in message.clients {
            let response =
                |it: store::Answered| Ok((it.seq, decode_required(it.answer, "a response")?));
            let cached = ClientResponses {
                newest: client.newest,
                responses: client
                    .answers
                    .into_iter()
                    .map(response)
                    .collect::<Result<_, String>>()?,
                floor: client.floor,
            };
            dedup.clients.insert(decode_uuid(&client.id)?, cached);
        }
        let credential = |it: store::Credential| {
            let credential = Credential {
                generation: it.generation,
                key: it.key,
                issuer: it.issuer,
                until_s: it.until_s,
                trusts: it.trusts.into_iter().collect(),
            };
            (NodeId(it.id), credential)
        };
        let trial = message
            .trial
            .map(UnconfirmedChange::from_message)
            .transpose()?;
        Ok(Self {
            format: message.format,
            name: message.name,
            uuid: message.uuid.as_deref().map(decode_uuid).transpose()?,
            cib: message.cib,
            members: decode_all(message.members)?,
            next_id: NodeId(message.next_id),
            tokens: decode_all(message.tokens)?,
            history: Arc::new(decode_required(message.history, "a history")?),
            trial: trial.map(Arc::new),
            dedup,
            two_node: message.two_node,
            credentials: message.credentials.into_iter().map(credential).collect(),
            authorities: decode_all(message.authorities)?,
            level: Level(message.level),
        })
    }
}

impl Protobuf for History {
    type Message = store::History;

    fn to_message(&self) -> store::History {
        store::History {
            newest: self.newest(),
            entries: self.entries().map(|entry| entry.to_message()).collect(),
        }
    }

    fn from_message(message: store::History) -> Result<Self, String> {
        let entries: Vec<HistoryEntry> = decode_all(message.entries)?;
        Ok(Self::from_snapshot(message.newest, entries))
    }
}

impl Protobuf for HistoryEntry {
    type Message = store::Changed;

    fn to_message(&self) -> store::Changed {
        store::Changed {
            number: self.number,
            index: self.index,
            time_s: self.time_s,
            node: self.node.clone(),
            client: self.client.clone(),
            user: self.user.clone(),
            uid: self.uid,
            comment: self.comment.clone(),
            version: self.version.clone(),
            objects: encode_all(&self.objects),
            patch: self.patch.as_deref().map(str::to_owned),
            configuration: self.configuration.as_deref().map(str::to_owned),
        }
    }

    fn from_message(message: store::Changed) -> Result<Self, String> {
        Ok(Self {
            number: message.number,
            index: message.index,
            time_s: message.time_s,
            node: message.node,
            client: message.client,
            user: message.user,
            uid: message.uid,
            comment: message.comment,
            version: message.version,
            objects: decode_all(message.objects)?,
            patch: message.patch.map(Arc::from),
            configuration: message.configuration.map(Arc::from),
        })
    }
}

impl Protobuf for AffectedObject {
    type Message = store::Touched;

    fn to_message(&self) -> store::Touched {
        let how = match self.how {
            ObjectChangeKind::Added => store::How::Added,
            ObjectChangeKind::Changed => store::How::Changed,
            ObjectChangeKind::Removed => store::How::Removed,
        };
        store::Touched {
            id: self.id.clone(),
            how: how.into(),
        }
    }

    fn from_message(message: store::Touched) -> Result<Self, String> {
        let how = match store::How::try_from(message.how).unwrap_or_default() {
            store::How::Unknown => return require_field(None, "a change type"),
            store::How::Added => ObjectChangeKind::Added,
            store::How::Changed => ObjectChangeKind::Changed,
            store::How::Removed => ObjectChangeKind::Removed,
        };
        Ok(Self {
            id: message.id,
            how,
        })
    }
}

impl Protobuf for UnconfirmedChange {
    type Message = store::Trial;

    fn to_message(&self) -> store::Trial {
        store::Trial {
            number: self.number,
            since_s: self.since_s,
            until_s: self.until_s,
            user: self.user.clone(),
            node: self.node.clone(),
            comment: self.comment.clone(),
            before: encode_element(&self.before),
            after: encode_element(&self.after),
        }
    }

    fn from_message(message: store::Trial) -> Result<Self, String> {
        Ok(Self {
            number: message.number,
            since_s: message.since_s,
            until_s: message.until_s,
            user: message.user,
            node: message.node,
            comment: message.comment,
            before: decode_element(&message.before)?,
            after: decode_element(&message.after)?,
        })
    }
}
