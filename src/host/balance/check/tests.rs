//! Tests of each check type against test servers on loopback.

use std::net::SocketAddr;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, UdpSocket};

use super::ask;
use crate::balance::config::read;
use crate::balance::machine::{CheckResult, CheckScope};

/// Runs a check given in configuration syntax, with a timeout of one second.
async fn run_check(server: SocketAddr, check_config: &str) -> CheckResult {
    let config = format!(
        "connect_timeout 1; protocol TCP; real_server {} {} {{ weight 3; {check_config} }}",
        server.ip(),
        server.port()
    );
    let service = read("192.0.2.1 80", &config).unwrap_or_else(|error| panic!("{error}"));
    ask(&service.servers[0].checks[0].probe, CheckScope::All).await
}

fn bad(text: &str) -> CheckResult {
    CheckResult::Bad(text.into())
}

/// Starts a server that replies to each read with the next entry of `texts`. With `greeting`, it
/// sends the first entry as soon as a client connects.
async fn server(greeting: bool, texts: &'static [&'static str]) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                for (number, text) in texts.iter().enumerate() {
                    let mut buffer = [0; 4096];
                    if !(greeting && number == 0)
                        && stream.read(&mut buffer).await.unwrap_or(0) == 0
                    {
                        return;
                    }
                    let _ = stream.write_all(text.as_bytes()).await;
                }
            });
        }
    });
    address
}

/// Reserves a port that refuses connections until a server with `SO_REUSEADDR` listens on it.
fn closed_port() -> (TcpSocket, SocketAddr) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = socket.local_addr().unwrap();
    (socket, address)
}

#[tokio::test]
async fn tcp_check_reports_connection_result() {
    let open = server(false, &["x"]).await;
    assert_eq!(run_check(open, "TCP_CHECK { }").await, CheckResult::Good(0));
    assert_eq!(
        run_check(open, "TCP_CHECK { bindto 127.0.0.2 }").await,
        CheckResult::Good(0)
    );
    assert_eq!(
        run_check(closed_port().1, "TCP_CHECK { }").await,
        bad("connect: connection refused")
    );
}

#[tokio::test]
async fn http_check_validates_response() {
    let http_server = server(false, &["HTTP/1.0 200 OK\r\n\r\nall is well"]).await;
    // `printf 'all is well' | md5sum`
    let digest = "digest 4409bb950a3826c313c34b46b429ac84".to_owned();
    for (url, expected) in [
        ("path /x".to_owned(), CheckResult::Good(0)),
        (digest, CheckResult::Good(0)),
        ("status_code 201-299 404".to_owned(), bad("/: status 200")),
        ("regex \"is w\"".to_owned(), CheckResult::Good(0)),
        (
            "regex \"is w\"; regex_no_match".to_owned(),
            bad("/: 'is w' found in the response"),
        ),
        (
            "regex \"^all\"; regex_min_offset 1".to_owned(),
            bad("/: '^all' not found in the response"),
        ),
        (
            "regex \"well\"; regex_max_offset 3".to_owned(),
            bad("/: 'well' not found in the response"),
        ),
    ] {
        for version in ["1.0", "1.0C", "1.1"] {
            let check_config = format!("HTTP_GET {{ http_protocol {version}; url {{ {url} }} }}");
            assert_eq!(
                run_check(http_server, &check_config).await,
                expected,
                "{check_config}"
            );
        }
    }
    let silent = server(false, &[]).await;
    std::assert_matches!(
        run_check(silent, "HTTP_GET { url { } }").await,
        CheckResult::Bad(_)
    );
    let garbage = server(false, &["what?\r\n\r\n"]).await;
    std::assert_matches!(
        run_check(garbage, "HTTP_GET { url { } }").await,
        CheckResult::Bad(_)
    );
    std::assert_matches!(run_check(http_server, "SSL_GET { url { } }").await, CheckResult::Bad(text) if text.contains("TLS"));
}

#[tokio::test]
async fn smtp_check_validates_greeting() {
    let healthy = server(
        true,
        &["220-lb\r\n220 hello\r\n", "250 yes\r\n", "221 bye\r\n"],
    )
    .await;
    assert_eq!(
        run_check(healthy, "SMTP_CHECK { }").await,
        CheckResult::Good(0)
    );
    let full = server(true, &["421 too busy\r\n"]).await;
    assert_eq!(
        run_check(full, "SMTP_CHECK { }").await,
        bad("greeting: 421 too busy")
    );
}

/// Starts a UDP server that replies with the result of `respond`.
async fn udp_server(respond: fn(&[u8]) -> Vec<u8>) -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let mut buffer = [0; 4096];
        while let Ok((length, from)) = socket.recv_from(&mut buffer).await {
            let _ = socket.send_to(&respond(&buffer[..length]), from).await;
        }
    });
    address
}

#[tokio::test]
async fn dns_check_validates_response_code() {
    let healthy = udp_server(|query| {
        let mut packet = simple_dns::Packet::parse(query).unwrap().into_reply();
        *packet.rcode_mut() = match packet.questions[0].qname.to_string().as_str() {
            "gone.example" => simple_dns::RCODE::NameError,
            _ => simple_dns::RCODE::NoError,
        };
        packet.build_bytes_vec().unwrap()
    })
    .await;
    assert_eq!(
        run_check(healthy, "DNS_CHECK { }").await,
        CheckResult::Good(0)
    );
    assert_eq!(
        run_check(healthy, "DNS_CHECK { type AAAA; name gone.example }").await,
        bad("gone.example: NameError")
    );
    let garbage = udp_server(|_| vec![1, 2, 3]).await;
    assert_eq!(
        run_check(garbage, "DNS_CHECK { }").await,
        bad("query: no answer within 1 s")
    );
}

#[tokio::test]
async fn udp_check_validates_reply() {
    let echo = udp_server(<[u8]>::to_vec).await;
    assert_eq!(
        run_check(echo, "UDP_CHECK { payload 01ff; require_reply 0 1 xf }").await,
        bad("unexpected reply, 2 bytes")
    );
    assert_eq!(
        run_check(echo, "UDP_CHECK { payload 01ff; require_reply 01xf }").await,
        CheckResult::Good(0)
    );
    assert_eq!(run_check(echo, "UDP_CHECK { }").await, CheckResult::Good(0));
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let silent = socket.local_addr().unwrap();
    assert_eq!(
        run_check(silent, "UDP_CHECK { }").await,
        CheckResult::Good(0),
        "the check passes without a reply"
    );
    // A closed socket would live on in a child that another test is spawning.
    socket.connect(echo).await.unwrap();
    assert_eq!(
        run_check(silent, "UDP_CHECK { }").await,
        bad("connection refused")
    );
}

#[tokio::test]
async fn ping_check_passes_on_loopback() {
    if !nix::unistd::geteuid().is_root() {
        println!("SKIPPED: a raw ICMP socket requires root");
        return;
    }
    let loopback = SocketAddr::from(([127, 0, 0, 1], 80));
    assert_eq!(
        run_check(loopback, "PING_CHECK { }").await,
        CheckResult::Good(0)
    );
    let mut ipv6 = read("::1 80", "real_server ::1 80 { PING_CHECK { } }").unwrap();
    assert_eq!(
        ask(&ipv6.servers.remove(0).checks[0].probe, CheckScope::All).await,
        CheckResult::Good(0)
    );
}

#[tokio::test]
async fn script_and_file_checks_report_result_and_weight() {
    let loopback = SocketAddr::from(([127, 0, 0, 1], 80));
    let program =
        |line: &str| format!("MISC_CHECK {{ misc_timeout 1; misc_path \"/bin/sh -c '{line}'\"");
    assert_eq!(
        run_check(loopback, &format!("{} }}", program("exit 0"))).await,
        CheckResult::Good(0)
    );
    assert_eq!(
        run_check(loopback, &format!("{} }}", program("exit 7"))).await,
        bad("exit status 7")
    );
    assert_eq!(
        run_check(
            loopback,
            &format!("{}; misc_dynamic }}", program("exit 12"))
        )
        .await,
        CheckResult::Good(7),
        "exit status 12 sets weight 10, which is 7 above the configured 3"
    );
    assert_eq!(
        run_check(loopback, &format!("{}; misc_dynamic }}", program("exit 1"))).await,
        bad("exit status 1")
    );
    // The script's child processes are killed too.
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("w");
    let file = file.display();
    let hung = program(&format!("(sleep 2; echo 1 > {file}) & sleep 9"));
    assert_eq!(
        run_check(loopback, &format!("{hung} }}")).await,
        bad("killed after 1 s")
    );
    tokio::time::sleep(std::time::Duration::from_millis(1500)).await;
    assert!(!std::path::Path::new(&file.to_string()).exists());

    let check_config = format!("FILE_CHECK {{ track_file {file}; weight 2; dynamic }}");
    assert_eq!(
        run_check(loopback, &check_config).await,
        bad("no such file or directory")
    );
    std::fs::write(file.to_string(), "-1\n").unwrap();
    assert_eq!(
        run_check(loopback, &check_config).await,
        CheckResult::Good(-2)
    );
    assert_eq!(
        run_check(loopback, &check_config.replace("; dynamic", "")).await,
        bad("file contains -1")
    );
}

#[tokio::test]
async fn hung_check_does_not_block_others() {
    let hung = server(false, &[]).await;
    let healthy = server(false, &["HTTP/1.0 200 OK\r\n\r\n"]).await;
    let begin = crate::clock::Mono::now();
    let slow = tokio::spawn(async move { run_check(hung, "HTTP_GET { url { } }").await });
    let all: Vec<_> = (0..300)
        .map(|_| {
            tokio::spawn(async move {
                run_check(healthy, "HTTP_GET { connect_timeout 9; url { } }").await
            })
        })
        .collect();
    for one in all {
        assert_eq!(one.await.unwrap(), CheckResult::Good(0));
    }
    println!(
        "300 HTTP checks alongside a hung one: {} ms",
        crate::clock::Mono::now().since(begin)
    );
    assert!(!slow.is_finished() || crate::clock::Mono::now().since(begin) >= 1000);
}

#[tokio::test]
async fn ssl_check_accepts_what_openssl_accepts() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().to_str().unwrap();
    let shell = |line: String| {
        crate::process::open_pipes("sh", &["-c", &format!("cd {path}; {line}")]).unwrap()
    };
    let (mut setup, _pipes) = shell(
        "new='openssl req -nodes -subj /CN=web'
         $new -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-521 -keyout p521.key -out p521.pem &&
         $new -newkey rsa:2048 -keyout v1.key -out v1.csr &&
         openssl x509 -req -in v1.csr -signkey v1.key -out v1.pem"
            .into(),
    );
    assert!(
        setup.wait().await.unwrap().success(),
        "this test needs openssl"
    );
    for (key, options) in [
        ("v1", ""),
        ("p521", ""),
        ("p521", "-tls1_2"),
        ("v1", "-tls1_2 -cipher ECDHE-RSA-AES256-SHA384"),
        ("v1", "-tls1_2 -cipher AES256-GCM-SHA384"),
    ] {
        let (_reserved, at) = closed_port();
        let _server = shell(format!(
            "exec openssl s_server -quiet -www -accept {at} -cert {key}.pem -key {key}.key {options}"
        ));
        let listens = async {
            while tokio::net::TcpStream::connect(at).await.is_err() {
                tokio::time::sleep(std::time::Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(std::time::Duration::from_secs(30), listens)
            .await
            .unwrap();
        let result = run_check(at, "SSL_GET { connect_timeout 20; url { } }").await;
        std::assert_matches!(result, CheckResult::Good(_), "{key} {options}");
    }
}

#[tokio::test]
async fn ssl_check_sends_sni_name() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let check = "SSL_GET { sni_name tls.example; tls_compliant; url { virtualhost www.example; tls_compliant } }";
    let (_, hello) = tokio::join!(run_check(listener.local_addr().unwrap(), check), async {
        let (mut stream, mut hello) = (listener.accept().await.unwrap().0, [0; 4096]);
        let length = stream.read(&mut hello).await.unwrap();
        String::from_utf8_lossy(&hello[..length]).into_owned()
    });
    assert!(hello.contains("tls.example") && !hello.contains("www.example"));
}
