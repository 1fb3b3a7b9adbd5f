//! Attribute manager driver: one loop that feeds events and time to the state machine and forwards
//! effects to the daemon.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};

use crate::cib::Command;
use crate::cib::status::attribute;
use crate::clock::{self, Mono};
use crate::counts;
use crate::terms::{FEATURE_SET, NodeId, NodeName};

use super::machine::{AttributeManager, CurrentTime};
use super::types::{AttributeResponse, Effect, Event, Request, Ticket};

/// Event queue capacity. Senders wait when it is full.
const QUEUE_CAPACITY: usize = 1024;

enum Input {
    Event(Event),
    Request(Request, oneshot::Sender<AttributeResponse>),
    OverdueWrite(oneshot::Sender<Option<Command>>),
}

/// Handle to the attribute manager, which exits when all handles are dropped.
#[derive(Clone)]
pub struct Handle {
    inputs: mpsc::Sender<Input>,
}

impl Handle {
    /// Returns the number of queued events.
    pub fn queue_len(&self) -> usize {
        self.inputs.max_capacity() - self.inputs.capacity()
    }

    /// Sends an event, waiting while the queue is full.
    pub async fn send(&self, event: Event) {
        if self.inputs.capacity() == 0 {
            counts::QUEUE_FULL.add(["attributes"]);
        }
        // A closed channel means that the daemon is shutting down.
        let _ = self.inputs.send(Input::Event(event)).await;
    }

    /// Returns the value of an attribute of the local node.
    #[doc(hidden)]
    pub async fn local_value(self, name: String) -> Option<String> {
        let query = Request::Query {
            name,
            node: None,
            all: false,
        };
        match self.request(query).await? {
            AttributeResponse::Values(mut values) => values.pop().map(|(_, value)| value),
            _ => None,
        }
    }

    /// Returns the write that the CIB lacks, if it includes a value of this node whose dampening
    /// has ended.
    pub(crate) async fn overdue_write(&self) -> Option<Command> {
        let (sender, receiver) = oneshot::channel();
        self.inputs.send(Input::OverdueWrite(sender)).await.ok()?;
        receiver.await.ok()?
    }

    /// Submits a client request. Returns `None` if the daemon is shutting down.
    pub async fn request(&self, request: Request) -> Option<AttributeResponse> {
        let (sender, receiver) = oneshot::channel();
        self.inputs
            .send(Input::Request(request, sender))
            .await
            .ok()?;
        receiver.await.ok()
    }
}

/// Starts the attribute manager and returns its effect channel. The channel has no capacity limit,
/// so that the driver and the daemon cannot deadlock. It still stays small, because at most one
/// message per node and one write per attribute are pending at a time.
pub fn start(me: NodeId, name: NodeName) -> (Handle, mpsc::UnboundedReceiver<Effect>) {
    let (inputs, inbox) = mpsc::channel(QUEUE_CAPACITY);
    let (out, outbox) = mpsc::unbounded_channel();
    let machine = AttributeManager::new(me, name, now())
        .with_attribute_on_join(attribute::FEATURE_SET, FEATURE_SET);
    tokio::spawn(run(machine, inbox, out));
    (Handle { inputs }, outbox)
}

fn now() -> CurrentTime {
    CurrentTime {
        mono: Mono::now(),
        wall_ms: u64::try_from(clock::wall_ms()).unwrap_or(0),
    }
}

async fn run(
    mut machine: AttributeManager,
    mut inbox: mpsc::Receiver<Input>,
    out: mpsc::UnboundedSender<Effect>,
) {
    let mut clients: BTreeMap<Ticket, oneshot::Sender<AttributeResponse>> = BTreeMap::new();
    let mut last_ticket: Ticket = 0;
    loop {
        let wake = machine.next_wake().map(|at| at.wait_from(Mono::now()));
        let input = tokio::select! {
            input = inbox.recv() => match input {
                Some(input) => input,
                None => return,
            },
            () = sleep(wake) => Input::Event(Event::Tick),
        };
        let event = match input {
            Input::Event(event) => event,
            Input::OverdueWrite(response) => {
                let _ = response.send(machine.overdue_write());
                continue;
            }
            Input::Request(request, response) => {
                last_ticket += 1;
                clients.insert(last_ticket, response);
                Event::Request(last_ticket, request)
            }
        };
        let mut effects = Vec::new();
        machine.step(now(), event, &mut effects);
        for effect in effects {
            if let Effect::Respond(ticket, response) = effect {
                if let Some(client) = clients.remove(&ticket) {
                    // The client may have disconnected.
                    let _ = client.send(response);
                }
            } else {
                // A closed channel means that the daemon is shutting down.
                let _ = out.send(effect);
            }
        }
    }
}

async fn sleep(wait: Option<Duration>) {
    match wait {
        Some(wait) => tokio::time::sleep(wait).await,
        None => std::future::pending().await,
    }
}
