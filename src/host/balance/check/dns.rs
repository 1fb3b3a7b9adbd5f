//! `DNS_CHECK`: passes if the server answers a UDP query without an error.

use std::sync::atomic::{AtomicU16, Ordering};

use simple_dns::{CLASS, Name, Packet, PacketFlag, QCLASS, QTYPE, RCODE, TYPE};

use super::socket;
use super::timeout::{CheckError, with_timeout};
use crate::balance::config::{CheckTarget, DnsCheck};

/// Next query ID, used to discard late responses.
static NEXT_QUERY_ID: AtomicU16 = AtomicU16::new(1);

pub(super) async fn run_check(target: &CheckTarget, query: &DnsCheck) -> Result<(), CheckError> {
    let id = NEXT_QUERY_ID.fetch_add(1, Ordering::Relaxed);
    let request = encode_query(id, query).map_err(|error| format!("{}: {error}", query.name))?;
    with_timeout(target, "query", async {
        let socket = socket::connect_udp(target)?;
        socket.send(&request).await?;
        let mut buffer = [0; 4096];
        loop {
            let length = socket.recv(&mut buffer).await?;
            // Ignore malformed packets; the real response may still arrive.
            if let Ok(response) = Packet::parse(&buffer[..length])
                && response.id() == id
                && response.has_flags(PacketFlag::RESPONSE)
            {
                return Ok(response.rcode());
            }
        }
    })
    .await
    .and_then(|code| match code {
        RCODE::NoError => Ok(()),
        code => Err(format!("{}: {code:?}", query.name)),
    })
}

fn encode_query(id: u16, query: &DnsCheck) -> simple_dns::Result<Vec<u8>> {
    let name = query.name.trim_end_matches('.');
    let mut packet = Packet::new_query(id);
    packet.set_flags(PacketFlag::RECURSION_DESIRED);
    packet.questions.push(simple_dns::Question::new(
        Name::new(name)?,
        QTYPE::TYPE(TYPE::from(query.kind)),
        QCLASS::CLASS(CLASS::IN),
        false,
    ));
    packet.build_bytes_vec()
}
