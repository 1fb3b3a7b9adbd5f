//! `keepalived --genhash`: prints the `digest` of a page for `HTTP_GET` and `SSL_GET`.

use std::io::Write as _;
use std::net::IpAddr;

use clap::Parser;
use systole_host::balance::check::page_digest;
use systole_host::balance::config::{self, CheckKind};

use super::block_on;

/// Print the digest of a page, for HTTP_GET and SSL_GET
#[derive(Debug, Parser)]
#[command(
    name = "keepalived --genhash",
    no_binary_name = true,
    infer_long_args = true
)]
pub(super) struct GenhashArgs {
    /// The server's address
    #[arg(short = 's', long)]
    server: IpAddr,
    /// The server's port
    #[arg(short = 'p', long)]
    port: u16,
    /// The path of the page
    #[arg(short = 'u', long)]
    url: String,
    /// Use TLS
    #[arg(short = 'S', long)]
    use_ssl: bool,
    /// Send the virtual host as the TLS server name
    #[arg(short = 'I', long)]
    use_sni: bool,
    /// The Host header
    #[arg(short = 'V', long)]
    use_virtualhost: Option<String>,
    /// The firewall mark of the connection
    #[arg(short = 'm', long)]
    fwmark: Option<u32>,
    /// 1.0, 1.0c or 1.1
    #[arg(short = 'P', long, default_value = "1.0")]
    protocol: String,
    /// The time limit of each step, in seconds
    #[arg(short = 't', long, default_value_t = 5)]
    timeout: u32,
    #[arg(short = 'v', long, hide = true)]
    verbose: bool,
}

impl GenhashArgs {
    pub(super) fn run(&self) -> Result<(), String> {
        writeln!(std::io::stdout(), "MD5SUM = {}", self.digest()?).map_err(|it| it.to_string())
    }

    fn digest(&self) -> Result<String, String> {
        let Self {
            server,
            port,
            url,
            protocol,
            timeout,
            ..
        } = self;
        let kind = if self.use_ssl { "SSL_GET" } else { "HTTP_GET" };
        let mut lines = vec![format!(
            "http_protocol {protocol:?}; connect_timeout {timeout}"
        )];
        lines.extend(
            self.use_virtualhost
                .iter()
                .map(|it| format!("virtualhost {it:?}")),
        );
        lines.extend(self.fwmark.map(|it| format!("fwmark {it}")));
        lines.extend((self.use_ssl && self.use_sni).then(|| "enable_sni".into()));
        lines.push(format!("url {{ path {url:?}; status_code 100-599 }}"));
        let block = format!(
            "protocol TCP; real_server {server} {port} {{ {kind} {{ {} }} }}",
            lines.join("; ")
        );
        let service = config::read(&format!("{server} {port}"), &block).map_err(|it| it.message)?;
        let CheckKind::Http(target, check) = &service.servers[0].checks[0].probe else {
            unreachable!("the block has one HTTP check");
        };
        let digest = block_on(page_digest(target, check)).map_err(|it| it.message)?;
        digest.map_err(|why| format!("failed to fetch {url} from {}: {why}", target.address))
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;

    #[test]
    fn digest_covers_the_body() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port().to_string();
        std::thread::spawn(move || {
            let mut stream = listener.accept().unwrap().0;
            let _ = stream.read(&mut [0; 1024]);
            stream.write_all(b"HTTP/1.0 404 x\r\n\r\nabc")
        });
        let args =
            GenhashArgs::parse_from(["-s", "127.0.0.1", "-p", &port, "-u", "/", "-V", "web"]);
        assert_eq!(args.digest().unwrap(), "900150983cd24fb0d6963f7d28e17f72");
    }
}
