use std::net::SocketAddr;

use super::super::table::{
    Checksum, ForwardingMethod, Frontend, Protocol, Scheduler, SchedulerFlags, Tunnel,
};
use super::{Check, CheckKind, CheckSchedule, HttpVersion, VirtualServerConfig, read};

const ADDRESS: &str = "192.0.2.100 80";

fn service(config: &str) -> VirtualServerConfig {
    read(ADDRESS, config).unwrap_or_else(|error| panic!("{error}"))
}

fn check(words: &str) -> Check {
    let mut service = service(&format!(
        "protocol TCP; real_server 10.0.1.1 8080 {{ {words} }}"
    ));
    service.servers.remove(0).checks.remove(0)
}

fn error_text(config: &str) -> String {
    let error = read(ADDRESS, config).expect_err(config);
    format!("{error}; {}", error.cure.clone().unwrap_or_default())
}

#[test]
fn parses_example_from_manual() {
    let service = service(
        "protocol TCP; lvs_sched wrr; lvs_method NAT; delay_loop 2; quorum 2; sorry_server 10.0.3.1 80; \
         real_server 10.0.1.1 80 { weight 3; HTTP_GET { url { path /health; status_code 200 } } }; \
         real_server 10.0.2.1 80 { TCP_CHECK { connect_timeout 1 } }",
    );
    assert_eq!(
        service.fronts,
        [Frontend::Address("192.0.2.100".parse().unwrap(), 80)]
    );
    assert_eq!(
        (service.protocol, service.scheduler, service.quorum),
        (Protocol::Tcp, Scheduler::Wrr, 2)
    );
    let [first, second] = service.servers.as_slice() else {
        panic!("expected two servers")
    };
    assert_eq!((first.weight, second.weight), (3, 1));
    let CheckKind::Http(_, http) = &first.checks[0].probe else {
        panic!("expected an HTTP check")
    };
    assert_eq!(
        (http.urls[0].path.as_str(), &http.urls[0].statuses[..]),
        ("/health", &[(200, 200)][..])
    );
    assert_eq!(http.version, HttpVersion::V10);
    let CheckKind::Tcp(target) = &second.checks[0].probe else {
        panic!("expected a TCP check")
    };
    assert_eq!(
        (target.address.to_string().as_str(), target.timeout_ms),
        ("10.0.2.1:80", 1000)
    );
    assert_eq!(
        service.sorry.unwrap().address,
        "10.0.3.1:80".parse::<SocketAddr>().unwrap()
    );
    assert!(service.without_effect.is_empty());
}

#[test]
fn settings_are_inherited_regardless_of_order() {
    let service = service(
        "real_server 10.0.1.1 80 { retry 4; TCP_CHECK { delay_loop 0.5 }; TCP_CHECK { }; inhibit_on_failure off };\
         real_server 10.0.2.1 80 { DNS_CHECK { } ; MISC_CHECK { misc_path /bin/true } };\
         delay_loop 7; delay_before_retry 2; inhibit_on_failure; alpha; lb_kind DR; lb_algo rr; persistence_timeout",
    );
    let times = |pause_ms, retries| CheckSchedule {
        pause_ms,
        warmup_ms: pause_ms,
        retries,
        retry_pause_ms: 2000,
    };
    let [first, second] = service.servers.as_slice() else {
        panic!("expected two servers")
    };
    assert_eq!(
        [first.checks[0].times, first.checks[1].times],
        [times(500, 4), times(7000, 4)]
    );
    assert_eq!(
        [second.checks[0].times, second.checks[1].times],
        [times(7000, 3), times(7000, 0)]
    );
    assert!(first.checks[0].alpha && !first.inhibit && second.inhibit);
    assert_eq!(
        (first.method, service.scheduler),
        (ForwardingMethod::Direct, Scheduler::Rr)
    );
    let persistence = service.persistence.unwrap();
    assert_eq!((persistence.timeout_s, persistence.prefix), (360, 32));
    assert!(
        service.without_effect[0].contains("defaults to UDP"),
        "{:?}",
        service.without_effect
    );
}

#[test]
fn parses_all_virtual_server_keywords() {
    let service = service(
        "protocol SCTP; lvs_sched mh; mh-port; mh-fallback; flag-3; lvs_method TUN type gue port 6080 csum;\
         persistence_timeout 60; persistence_granularity 255.255.255.0; persistence_engine sip; warmup 0; retry 2;\
         connect_timeout 1.5; omega; quorum 3; hysteresis 1; quorum_up \"/bin/up 'a b' c\" nobody nogroup; quorum_down /bin/down;\
         sorry_server 10.0.3.1; sorry_server_inhibit; sorry_server_lvs_method DR; ha_suspend; virtualhost a.example; smtp_alert;\
         ip_family inet; snmp_name x; real_server 10.0.1.1 80 { weight 4; uthreshold 10; lthreshold 5; notify_up /bin/up;\
         notify_down /bin/down; lvs_method TUN type gre; smtp_alert off; snmp_name y; HTTP_GET { url { } } }",
    );
    assert_eq!(
        service.flags,
        SchedulerFlags {
            fallback: true,
            port: true,
            third: true
        }
    );
    let up = service.quorum_up.unwrap();
    assert_eq!(up.words, ["/bin/up", "a b", "c"]);
    assert_eq!(
        up.user.map(|user| (user.name, user.group)),
        Some(("nobody".into(), Some("nogroup".into())))
    );
    let real = &service.servers[0];
    assert_eq!(
        real.method,
        ForwardingMethod::Tunnel(Tunnel::Gre {
            checksum: Checksum::No
        })
    );
    assert_eq!((real.upper, real.lower), (10, 5));
    assert_eq!(
        service.persistence.map(|persistence| persistence.prefix),
        Some(24)
    );
    let CheckKind::Http(_, http) = &real.checks[0].probe else {
        panic!("expected an HTTP check")
    };
    assert_eq!(http.urls[0].host.as_deref(), Some("a.example"));
    assert_eq!(
        service.without_effect.len(),
        4,
        "{:?}",
        service.without_effect
    );
}

#[test]
fn parses_all_check_keywords() {
    let tls = check(
        "SSL_GET { enable_sni; http_protocol 1.1; fast_recovery; bindto 10.0.1.9; bind_if eth0; bind_port 99; fwmark 3;\
         connect_ip 10.0.1.7; connect_port 443; log_all_failures; nb_get_retry 5;\
         url { path /a; digest 9b3a0c85a887a256d6939da88aabd8cd; status_code 200-299 401; virtualhost b.example;\
               regex \"All is Well\"; regex_no_match; regex_options caseless utf; regex_min_offset 2; regex_max_offset 9;\
               regex_stack 1 2 }; url { path /b } }",
    );
    assert!(tls.tell_all);
    assert_eq!(tls.times.retries, 5);
    let CheckKind::Http(target, http) = &tls.probe else {
        panic!("expected an HTTP check")
    };
    assert_eq!(target.address.to_string(), "10.0.1.7:443");
    assert_eq!(
        (target.from_port, target.mark, target.interface.as_deref()),
        (99, Some(3), Some("eth0"))
    );
    assert_eq!(
        tls.probe.parts(),
        1,
        "fast_recovery checks all URLs at once"
    );
    let pattern = http.urls[0].pattern.as_ref().unwrap();
    assert!(pattern.regex.is_match(b"so all is well here") && pattern.absent);
    assert_eq!(http.urls[0].digest.unwrap()[..2], [0x9b, 0x3a]);
    assert_eq!(http.urls[0].statuses, [(200, 299), (401, 401)]);

    let CheckKind::Udp(_, udp) =
        check("UDP_CHECK { payload Ab12f 3 456; require_reply 1x; min_reply_length 4 }").probe
    else {
        panic!("expected a UDP check")
    };
    assert_eq!(
        udp.payload.as_deref(),
        Some(&[0xab, 0x12, 0x0f, 0x03, 0x45, 0x06][..])
    );
    let reply = udp.reply.unwrap();
    assert_eq!(
        (reply.digits, reply.length),
        (vec![Some(1), None], (4, 255))
    );

    let CheckKind::Smtp(target, name) =
        check("SMTP_CHECK { helo_name lb1; host { connect_port 25 } }").probe
    else {
        panic!("expected an SMTP check")
    };
    assert_eq!((target.address.port(), name.as_str()), (25, "lb1"));
    let CheckKind::Dns(_, query) = check("DNS_CHECK { type AAAA; name example.com }").probe else {
        panic!("expected a DNS check")
    };
    assert_eq!((query.kind, query.name.as_str()), (28, "example.com"));
    let CheckKind::Program(script) =
        check("MISC_CHECK { misc_path \"/bin/x y\"; misc_timeout 3; misc_dynamic; user nobody }")
            .probe
    else {
        panic!("expected a script check")
    };
    assert_eq!((script.timeout_ms, script.weight), (3000, Some(1)));
    let CheckKind::File(number) =
        check("FILE_CHECK { track_file /run/w; weight 2 reverse; dynamic }").probe
    else {
        panic!("expected a file check")
    };
    assert_eq!(number.factor, Some(-2));
    std::assert_matches!(check("PING_CHECK { }").probe, CheckKind::Ping(target) if target.address.port() == 0);
}

#[test]
fn errors_give_keyword_line_and_hint() {
    let real = "real_server 10.0.1.1 80 { }";
    let cases = [
        (
            "protocol TCP\nlvs_shed rr",
            "config:2: lvs_shed: unknown keyword in a virtual server; did you mean lvs_sched?",
        ),
        (
            "delay_loop soon",
            "config:1: delay_loop: 'soon' is not a number of seconds from 0.01 to 86400; use, for example, delay_loop 2",
        ),
        (
            "quorum 2 hysteresis 1",
            "config:1: quorum: unexpected argument 'hysteresis'; separate statements with ; and quote values that contain spaces",
        ),
        (
            "real_server web1 80",
            "config:1: real_server: 'web1' is not an IPv4 or IPv6 address; use an IP address: a host name would have to be resolved during an outage",
        ),
        (
            "real_server 10.0.1.1 80 { HTTP_GET { } }",
            "config:1: HTTP_GET: no url to check; add url { path / }",
        ),
        (
            "real_server 10.0.1.1 { TCP_CHECK { connect_port 0 } }",
            "config:1: TCP_CHECK: the server has no port to connect to; add connect_port 80",
        ),
        (
            "real_server 2001:db8::1 80",
            "config:1: real_server: 2001:db8::1 and the virtual address have different IP versions; give it an address of the same version, or use lvs_method TUN",
        ),
        (
            "real_server 10.0.1.1 80 { BFD_CHECK { name x } }",
            "config:1: BFD_CHECK: BFD is not supported; use PING_CHECK with a short delay_loop, or TCP_CHECK",
        ),
        (
            "notify_up /x",
            "config:1: notify_up: unknown keyword in a virtual server; ",
        ),
        (
            "quorum 2; real_server 10.0.1.1 80",
            "config:1: quorum: 2 (including hysteresis) exceeds the total server weight of 1; reduce the quorum",
        ),
        (
            "quorum_up tell",
            "config:1: quorum_up: 'tell' does not start with an absolute path; specify the full path of the program",
        ),
        (
            "",
            "config:1: real_server: none is configured; add real_server 10.0.1.1 80 { TCP_CHECK { } }",
        ),
    ];
    for (config, expected) in cases {
        let message = error_text(config);
        assert!(
            message.starts_with(expected),
            "{config}\n{message}\n{expected}"
        );
    }
    let regex = error_text("real_server 10.0.1.1 80 { HTTP_GET { url { regex \"(a)\\\\1\" } } }");
    assert!(regex.contains("backreference"), "{regex}");
    let address = |text: &str| read(text, real).expect_err(text).to_string();
    assert_eq!(address(""), "address:1: value is missing");
    assert_eq!(
        address("web 80"),
        "address:1: 'web 80' is not an address with a port"
    );
    assert!(address("192.0.2.1").contains("all ports"));
    assert!(read("fwmark 7, 192.0.2.1:80", real).is_ok());
}

/// Any typo yields an error message, never a panic.
#[test]
fn typos_never_panic() {
    let text = "protocol TCP; persistence_granularity 255.255.255.0; quorum_up \"/bin/up 'a'\" nobody; sorry_server 10.0.3.1 80; \
                real_server 10.0.1.1 80 { weight 3; HTTP_GET { url { digest 9b3a0c85a887a256d6939da88aabd8cd; regex \"a(b)\"; \
                status_code 200-299 } } UDP_CHECK { payload Ab12f; require_reply 1x } MISC_CHECK { misc_path \"/bin/x\" } }";
    let mut rejected = 0;
    for at in 0..text.len() {
        for typed in ["", ";", "{", "}", "\"", "9", "é", "\n"] {
            let mangled = format!("{}{typed}{}", &text[..at], &text[at + 1..]);
            if let Err(error) = read(ADDRESS, &mangled) {
                assert!(!error.message.is_empty());
                rejected += 1;
            }
        }
    }
    assert!(rejected > text.len(), "{rejected}");
}
