//! Heartbeats as UDP datagrams. They cost less than TCP, and get through at once after a network
//! interruption, where TCP waits for its retransmission timer or for a new handshake. A heartbeat
//! also goes over TCP unless the previous datagram was answered, so UDP may be blocked.
//!
//! The keys are exported from a TLS connection between the same two nodes, and remain valid after
//! that connection closes, for as long as they are in use. A datagram is the session id, a counter,
//! and the message sealed with ChaCha20-Poly1305.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use tokio::net::{TcpStream, UdpSocket};
use tokio::sync::mpsc;
use tokio::task::AbortHandle;

use super::codec::{LeaseFrame, LeaseRequest, LeaseResponse};
use super::driver::Tls;
use super::types::Event;
use crate::link::{ECHO_REPLY, ECHO_REQUEST};
use crate::terms::NodeId;

/// How long an unused session remains valid after its TLS connection closes. After a longer outage,
/// a new connection brings a new session.
const SESSION_LINGER: Duration = Duration::from_secs(30);
/// Maximum message size. Longer messages go over TCP only, so that no datagram is fragmented.
const MAX_DATAGRAM_BYTES: usize = 1_200;
const TLS_EXPORTER_LABEL: &[u8] = b"EXPORTER-systole-heartbeat";

type SessionId = [u8; 8];

/// The session id, the sender's key, and the voter's key.
pub(super) struct SessionSecret([u8; 72]);

impl SessionSecret {
    pub(super) fn export<T>(connection: &rustls::ConnectionCommon<T>) -> Option<Self> {
        connection
            .export_keying_material([0; 72], TLS_EXPORTER_LABEL, None)
            .ok()
            .map(Self)
    }
}

/// One end of a session.
struct Cipher {
    id: SessionId,
    sealing: LessSafeKey,
    opening: LessSafeKey,
    sent: u64,
    received: u64,
}

fn nonce(counter: u64) -> Nonce {
    let mut bytes = [0; 12];
    bytes[4..].copy_from_slice(&counter.to_be_bytes());
    Nonce::assume_unique_for_key(bytes)
}

impl Cipher {
    /// Returns the ciphers of the heartbeat sender and of the voter.
    fn pair(SessionSecret(secret): &SessionSecret) -> (Self, Self) {
        let key = |at: usize| {
            let key = UnboundKey::new(&CHACHA20_POLY1305, &secret[at..at + 32]);
            LessSafeKey::new(key.expect("the key has 32 bytes"))
        };
        let end = |sealing, opening| Self {
            id: std::array::from_fn(|at| secret[at]),
            sealing: key(sealing),
            opening: key(opening),
            sent: 0,
            received: 0,
        };
        (end(8, 40), end(40, 8))
    }

    fn seal(&mut self, message: &impl LeaseFrame) -> Option<Vec<u8>> {
        let mut body = Some(message.encode()).filter(|it| it.len() <= MAX_DATAGRAM_BYTES)?;
        self.sent += 1;
        let sealed =
            self.sealing
                .seal_in_place_append_tag(nonce(self.sent), Aad::empty(), &mut body);
        sealed.ok()?;
        Some([&self.id[..], &self.sent.to_be_bytes(), &body].concat())
    }

    /// Decrypts a datagram. Returns `None` if it is forged, corrupt, replayed or out of order.
    fn open<T: LeaseFrame>(&mut self, datagram: &mut [u8]) -> Option<T> {
        let (id, rest) = datagram.split_first_chunk_mut::<8>()?;
        let (counter, body) = rest.split_first_chunk_mut::<8>()?;
        let counter = u64::from_be_bytes(*counter);
        if *id != self.id || counter <= self.received {
            return None;
        }
        let body = self
            .opening
            .open_in_place(nonce(counter), Aad::empty(), body)
            .ok()?;
        self.received = counter;
        T::decode(body).ok()
    }
}

/// The voter's side of a session.
struct Session {
    node: NodeId,
    certificate: Vec<u8>,
    /// The revision of the keyring at which the certificate was last accepted.
    revision: u64,
    cipher: Cipher,
    /// The destination of the next response.
    reply_to: Option<(Rc<UdpSocket>, SocketAddr)>,
}

thread_local! {
    static SESSIONS: RefCell<BTreeMap<SessionId, Session>> = const { RefCell::new(BTreeMap::new()) };
}

/// Handle to a voter's session, which lasts until [`Self::expire`] ends it.
pub(super) struct SessionGuard(SessionId);

impl SessionGuard {
    pub(super) fn new(
        secret: &SessionSecret,
        node: NodeId,
        certificate: &[u8],
        revision: u64,
    ) -> Self {
        let (_, cipher) = Cipher::pair(secret);
        let id = cipher.id;
        let session = Session {
            node,
            certificate: certificate.to_vec(),
            revision,
            cipher,
            reply_to: None,
        };
        SESSIONS.with_borrow_mut(|sessions| sessions.insert(id, session));
        Self(id)
    }

    /// Ends the session once it has been unused for [`SESSION_LINGER`].
    pub(super) fn expire(self) {
        tokio::task::spawn_local(async move {
            let received = || SESSIONS.with_borrow(|all| Some(all.get(&self.0)?.cipher.received));
            let mut before = None;
            while std::mem::replace(&mut before, received()) != before {
                tokio::time::sleep(SESSION_LINGER).await;
            }
            SESSIONS.with_borrow_mut(|sessions| sessions.remove(&self.0));
        });
    }
}

/// Receives heartbeats at one address.
pub(super) async fn serve(address: SocketAddr, tls: Tls, events: mpsc::Sender<Event>) {
    let mut bound = UdpSocket::bind(address).await.inspect_err(|e| {
        tracing::warn!(
            error = %e,
            "failed to bind UDP {address}: {e}; receiving heartbeats over TCP only until that succeeds"
        );
    });
    // Corosync's second link has the same port until a migration stops it.
    let socket = loop {
        match bound {
            Ok(socket) => break Rc::new(socket),
            Err(_) => tokio::time::sleep(std::time::Duration::from_secs(1)).await,
        }
        bound = UdpSocket::bind(address).await;
    };
    let mut buffer = [0; MAX_DATAGRAM_BYTES + 32];
    loop {
        let Ok((length, from)) = socket.recv_from(&mut buffer).await else {
            continue;
        };
        if buffer[..length] == *ECHO_REQUEST {
            let _ = socket.try_send_to(ECHO_REPLY, from);
            continue;
        }
        let request = SESSIONS.with_borrow_mut(|sessions| {
            let session = sessions.get_mut(buffer[..length].first_chunk()?)?;
            let request: LeaseRequest = session.cipher.open(&mut buffer[..length])?;
            let revision = (tls.revision)();
            if session.revision != revision {
                (tls.peer_of)(&session.certificate)?;
                session.revision = revision;
            }
            session.reply_to = Some((Rc::clone(&socket), from));
            Some(request).filter(|request| request.sender() == session.node)
        });
        if let Some(request) = request
            && events.send(request.event()).await.is_err()
        {
            return;
        }
    }
}

/// Sends a response to every address from which the node sent a heartbeat datagram. Returns whether
/// there was one.
pub(super) fn send_response(to: NodeId, response: &LeaseResponse) -> bool {
    SESSIONS.with_borrow_mut(|sessions| {
        let mut is_sent = false;
        for session in sessions.values_mut().filter(|session| session.node == to) {
            if let Some((socket, address)) = session.reply_to.take()
                && let Some(datagram) = session.cipher.seal(response)
            {
                is_sent |= socket.try_send_to(&datagram, address).is_ok();
            }
        }
        is_sent
    })
}

/// The heartbeat sender's side of a session. Each new connection replaces the session.
#[derive(Clone, Default)]
pub(super) struct Client(Rc<RefCell<Option<ClientSession>>>);

struct ClientSession {
    socket: Rc<UdpSocket>,
    cipher: Rc<RefCell<Cipher>>,
    /// Whether a response has arrived since the last heartbeat.
    is_answered: Rc<Cell<bool>>,
    reader: AbortHandle,
}

impl Drop for ClientSession {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

impl Client {
    /// Starts a session with a lease address, from the source of the secret's connection.
    pub(super) async fn connect(
        &self,
        secret: &SessionSecret,
        (to, address, stream): (NodeId, SocketAddr, &TcpStream),
        events: mpsc::Sender<Event>,
    ) -> std::io::Result<()> {
        let mut source = stream.local_addr()?;
        source.set_port(0);
        let socket = Rc::new(UdpSocket::bind(source).await?);
        socket.connect(address).await?;
        let cipher = Rc::new(RefCell::new(Cipher::pair(secret).0));
        let (from, opener) = (Rc::clone(&socket), Rc::clone(&cipher));
        let is_answered = Rc::new(Cell::new(false));
        let answered = Rc::clone(&is_answered);
        let reader = tokio::task::spawn_local(async move {
            let mut buffer = [0; MAX_DATAGRAM_BYTES + 32];
            loop {
                // Ignore receive errors: they only report an ICMP reply to an earlier datagram.
                let length = from.recv(&mut buffer).await.unwrap_or(0);
                let response: Option<LeaseResponse> =
                    opener.borrow_mut().open(&mut buffer[..length]);
                let Some(response) = response else { continue };
                answered.set(true);
                if events.send(response.event(to)).await.is_err() {
                    return;
                }
            }
        });
        self.0.replace(Some(ClientSession {
            socket,
            cipher,
            is_answered,
            reader: reader.abort_handle(),
        }));
        Ok(())
    }

    /// Sends a heartbeat, if there is a session. Returns whether it is likely to arrive, because the
    /// previous one was answered.
    pub(super) fn send(&self, request: &LeaseRequest) -> bool {
        self.0.borrow().as_ref().is_some_and(|session| {
            let was_answered = session.is_answered.take();
            let datagram = session.cipher.borrow_mut().seal(request);
            datagram.is_some_and(|it| session.socket.try_send(&it).is_ok()) && was_answered
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::presence::QuorumHeartbeat;

    #[tokio::test(start_paused = true)]
    async fn session_outlives_its_connection_while_datagrams_arrive() {
        let scenario = async {
            SessionGuard::new(&SessionSecret([1; 72]), NodeId(2), &[], 0).expire();
            for _ in 0..10 {
                tokio::time::sleep(SESSION_LINGER / 3).await;
                SESSIONS.with_borrow_mut(|all| all.get_mut(&[1; 8]).unwrap().cipher.received += 1);
            }
            tokio::time::sleep(3 * SESSION_LINGER).await;
            assert!(SESSIONS.with_borrow(BTreeMap::is_empty));
        };
        tokio::task::LocalSet::new().run_until(scenario).await;
    }

    /// Any bytes as a message.
    struct Raw(Vec<u8>);

    impl LeaseFrame for Raw {
        fn encode(&self) -> Vec<u8> {
            self.0.clone()
        }

        fn decode(body: &[u8]) -> std::io::Result<Self> {
            Ok(Self(body.to_vec()))
        }
    }

    /// Protobuf fields with random numbers and contents, which get further than random bytes.
    fn fields() -> impl Strategy<Value = Vec<u8>> {
        let field = (1..16_u8, any::<bool>(), vec(0..128_u8, 1..20));
        vec(field, 0..12).prop_map(|all| {
            let encode = |(number, is_nested, bytes): (u8, bool, Vec<u8>)| match is_nested {
                true => [vec![number << 3 | 2, bytes.len() as u8], bytes].concat(),
                false => vec![number << 3, bytes[0]],
            };
            all.into_iter().flat_map(encode).collect()
        })
    }

    proptest! {
        #[test]
        fn random_datagram_is_dropped_or_read_back_unchanged(
            body in prop_oneof![vec(any::<u8>(), 0..200), fields()]
        ) {
            let secret = SessionSecret(std::array::from_fn(|at| at as u8));
            let (mut node, mut voter) = Cipher::pair(&secret);
            prop_assert_eq!(voter.open::<LeaseRequest>(&mut body.clone()), None);
            let mut sealed = node.seal(&Raw(body.clone())).unwrap();
            if let Some(request) = voter.open::<LeaseRequest>(&mut sealed) {
                let again = voter.open::<LeaseRequest>(&mut node.seal(&request).unwrap());
                prop_assert_eq!(again.map(|it| it.0), Some(request.0));
            }
            let mut sealed = voter.seal(&Raw(body)).unwrap();
            if let Some(response) = node.open::<LeaseResponse>(&mut sealed) {
                prop_assert_eq!(node.open(&mut voter.seal(&response).unwrap()), Some(response));
            }
        }
    }

    #[test]
    fn only_fresh_intact_datagram_from_peer_is_accepted() {
        let secret = SessionSecret(std::array::from_fn(|at| at as u8));
        let (mut node, mut voter) = Cipher::pair(&secret);
        let request = LeaseRequest(
            QuorumHeartbeat {
                number: 7,
                ..QuorumHeartbeat::default()
            },
            Default::default(),
        );
        let datagram = node.seal(&request).expect("it is short");
        for at in 0..datagram.len() {
            let mut damaged = datagram.clone();
            damaged[at] ^= 1;
            assert_eq!(voter.open::<LeaseRequest>(&mut damaged), None, "byte {at}");
            assert_eq!(
                voter.open::<LeaseRequest>(&mut datagram.clone()[..at]),
                None
            );
        }
        assert_eq!(
            node.open::<LeaseRequest>(&mut datagram.clone()),
            None,
            "reflected"
        );
        assert_eq!(voter.open(&mut datagram.clone()), Some(request));
        assert_eq!(
            voter.open::<LeaseRequest>(&mut datagram.clone()),
            None,
            "replayed"
        );
    }
}
