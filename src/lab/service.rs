//! The real services of the examples, nginx and PostgreSQL. They are set up to run in namespaces as
//! root or as an ordinary user, and the client queries them before and after the fault.

use std::fs;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use super::lab::{CLIENT, Lab, LabError};
use crate::clock::Mono;

const VIP: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 100);
const COMMAND_TIMEOUT: Duration = Duration::from_secs(20);

/// A service is not installed or does not work.
#[derive(Debug, thiserror::Error)]
pub enum ServiceError {
    /// A required program is not installed.
    #[error("failed to find {what}: install it ({how}), or choose another --example")]
    Missing {
        /// Name of the program.
        what: &'static str,
        /// Command that installs it.
        how: &'static str,
    },
    /// The lab itself failed.
    #[error(transparent)]
    Lab(#[from] LabError),
    /// Setting up the service failed.
    #[error("failed to prepare the example: {0}")]
    Prepare(#[from] io::Error),
    /// The client got an error or an incorrect response.
    #[error("failed to use the service through {VIP}: {0}")]
    Wrong(String),
}

/// Checks that the programs an example needs are installed.
pub fn check(example: &str) -> Result<(), ServiceError> {
    match example {
        "web" if !Path::new("/usr/sbin/nginx").exists() => Err(ServiceError::Missing {
            what: "nginx",
            how: "apt-get install nginx-light",
        }),
        "postgres" if postgres_bin("postgres").is_none() || postgres_bin("psql").is_none() => {
            Err(ServiceError::Missing {
                what: "PostgreSQL",
                how: "apt-get install postgresql",
            })
        }
        _ => Ok(()),
    }
}

/// Creates the files that the example needs, on storage shared by all hosts.
pub fn prepare(lab: &Lab, example: &str) -> Result<(), ServiceError> {
    match example {
        "web" => prepare_web(lab)?,
        "postgres" => {
            std::os::unix::fs::symlink(lab.program(), lab.bin().join("lab-database"))?;
            let shared = lab.dir().join("shared");
            fs::create_dir_all(&shared)?;
            fs::set_permissions(&shared, fs::Permissions::from_mode(0o777))?;
        }
        _ => {}
    }
    Ok(())
}

fn prepare_web(lab: &Lab) -> io::Result<()> {
    let dir = lab.dir().join("www");
    fs::create_dir_all(&dir)?;
    fs::write(
        dir.join("index.html"),
        "served through the virtual address\n",
    )?;
    let conf = format!(
        "daemon off;\nmaster_process off;\nuser root root;\npid /run/nginx.pid;\nerror_log /run/nginx.log;\n\
         events {{ worker_connections 64; }}\nhttp {{\n  access_log off;\n  \
         client_body_temp_path /run/nginx-body;\n  proxy_temp_path /run/nginx-proxy;\n  \
         fastcgi_temp_path /run/nginx-fastcgi;\n  uwsgi_temp_path /run/nginx-uwsgi;\n  \
         scgi_temp_path /run/nginx-scgi;\n  server {{ listen 80; root {}; }}\n}}\n",
        dir.display()
    );
    fs::write(lab.dir().join("nginx.conf"), conf)
}

/// Client activity before the fault: fetches the page or commits rows.
pub fn before_fault(lab: &Lab, example: &str) -> Result<(), ServiceError> {
    match example {
        "web" => fetch(lab).map(drop),
        "postgres" => {
            run_sql(
                lab,
                "create table if not exists beats (n serial primary key)",
            )?;
            for _ in 0..20 {
                run_sql(lab, "insert into beats default values")?;
                let counter = lab.dir().join("committed");
                let committed = committed_count(lab) + 1;
                fs::write(counter, committed.to_string())?;
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

/// Verifies the service from the client after the fault.
pub fn after_fault(lab: &Lab, example: &str) -> Result<Option<String>, ServiceError> {
    match example {
        "web" => fetch(lab).map(|text| Some(format!("The client fetched: {}", text.trim()))),
        "postgres" => {
            let rows: u64 = run_sql(lab, "select count(*) from beats")?
                .trim()
                .parse()
                .unwrap_or(0);
            let committed = committed_count(lab);
            if rows != committed {
                return Err(ServiceError::Wrong(format!(
                    "{committed} rows were committed, but {rows} were found"
                )));
            }
            run_sql(lab, "insert into beats default values")?;
            fs::write(lab.dir().join("committed"), (committed + 1).to_string())?;
            Ok(Some(format!(
                "All {rows} committed rows are there, and one more was written."
            )))
        }
        _ => Ok(None),
    }
}

fn committed_count(lab: &Lab) -> u64 {
    let text = fs::read_to_string(lab.dir().join("committed")).unwrap_or_default();
    text.trim().parse().unwrap_or(0)
}

/// Runs one SQL statement from the client through the virtual IP, retrying until the server is up.
fn run_sql(lab: &Lab, statement: &str) -> Result<String, ServiceError> {
    let psql = postgres_bin("psql").unwrap_or_else(|| PathBuf::from("psql"));
    let psql = psql.to_string_lossy();
    let address = format!("host={VIP} user=demo dbname=postgres connect_timeout=2");
    let argv = [
        psql.as_ref(),
        "-XqAt",
        "-v",
        "ON_ERROR_STOP=1",
        "-c",
        statement,
        &address,
    ];
    // Reads and table creation are idempotent. An insert without a response has an unknown outcome,
    // so it is not retried.
    let again = !statement.starts_with("insert");
    let until = Mono::now().plus(20_000);
    loop {
        let output = lab.run(CLIENT, &argv, &[], COMMAND_TIMEOUT)?;
        if output.code == 0 {
            return Ok(output.out);
        }
        if !again || Mono::now() >= until {
            return Err(ServiceError::Wrong(output.err));
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}

fn fetch(lab: &Lab) -> Result<String, ServiceError> {
    let program = lab.bin().join("systole");
    let program = program.to_string_lossy();
    let output = lab.run(
        CLIENT,
        &[&program, "lab-fetch", &VIP.to_string()],
        &[],
        COMMAND_TIMEOUT,
    )?;
    if output.code == 0 {
        Ok(output.out)
    } else {
        Err(ServiceError::Wrong(output.err))
    }
}

/// Entry point of `lab-fetch ADDRESS`, which prints the body of the index page.
pub(super) fn fetch_main(args: &[&str]) -> u8 {
    let fetched = || -> io::Result<String> {
        let address = args.first().copied().unwrap_or_default();
        let mut stream = TcpStream::connect((address, 80))?;
        stream.set_read_timeout(Some(COMMAND_TIMEOUT))?;
        write!(stream, "GET / HTTP/1.0\r\nHost: {address}\r\n\r\n")?;
        let mut page = String::new();
        stream.read_to_string(&mut page)?;
        let (head, body) = page.split_once("\r\n\r\n").unwrap_or((&page, ""));
        let status = head.lines().next().unwrap_or_default();
        if status.contains(" 200 ") {
            Ok(body.to_owned())
        } else {
            Err(io::Error::other(status.to_owned()))
        }
    };
    match fetched().and_then(|body| io::stdout().write_all(body.as_bytes())) {
        Ok(()) => 0,
        Err(e) => {
            drop(writeln!(io::stderr(), "lab-fetch: {e}"));
            1
        }
    }
}

/// Entry point of `lab-database DIR`, which execs a PostgreSQL server on the data in DIR,
/// initializing it if needed. PostgreSQL refuses to run as root, so the server is started in a user
/// namespace under another UID.
pub(super) fn database_main(args: &[&str]) -> u8 {
    let Some(dir) = args.first() else { return 64 };
    let e = match exec_postgres(Path::new(dir)) {
        Ok(never) => match never {},
        Err(e) => e,
    };
    drop(writeln!(io::stderr(), "lab-database: {e}"));
    1
}

fn exec_postgres(dir: &Path) -> io::Result<std::convert::Infallible> {
    let missing = || io::Error::other("PostgreSQL is not installed");
    let (initdb, postgres) = (
        postgres_bin("initdb").ok_or_else(missing)?,
        postgres_bin("postgres").ok_or_else(missing)?,
    );
    if rustix::process::geteuid().is_root() {
        let uid = unprivileged_uid();
        nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWUSER)?;
        fs::write("/proc/self/setgroups", "deny")?;
        fs::write("/proc/self/uid_map", format!("{uid} 0 1"))?;
        fs::write("/proc/self/gid_map", format!("{uid} 0 1"))?;
    }
    if !dir.join("PG_VERSION").exists() {
        #[expect(
            clippy::disallowed_methods,
            reason = "this process becomes the server; it has no runtime"
        )]
        let mut make = Command::new(initdb);
        make.arg("-D")
            .arg(dir)
            .args(["-U", "demo", "-A", "trust", "--no-locale", "-E", "UTF8"]);
        if !make.status()?.success() {
            return Err(io::Error::other("initdb failed"));
        }
        fs::write(
            dir.join("pg_hba.conf"),
            "host all all 10.77.0.0/24 trust\nlocal all all trust\n",
        )?;
    }
    // Remove the stale PID file, which a fenced host leaves behind. This is safe because the
    // cluster guarantees that no other instance is running.
    drop(fs::remove_file(dir.join("postmaster.pid")));
    #[expect(clippy::disallowed_methods, reason = "this process becomes the server")]
    let mut server = Command::new(postgres);
    server.arg("-D").arg(dir).args([
        "-c",
        "listen_addresses=*",
        "-c",
        "unix_socket_directories=/run",
    ]);
    server.args([
        "-c",
        "shared_buffers=16MB",
        "-c",
        "wal_sync_method=fdatasync",
    ]);
    Err(server.exec())
}

/// Returns the UID of an existing non-root user.
fn unprivileged_uid() -> u32 {
    let users = fs::read_to_string("/etc/passwd").unwrap_or_default();
    let id_of = |wanted: &str| {
        users.lines().find_map(|line| {
            let fields: Vec<&str> = line.split(':').collect();
            (fields.first() == Some(&wanted))
                .then(|| fields.get(2)?.parse().ok())
                .flatten()
        })
    };
    id_of("postgres")
        .or_else(|| id_of("nobody"))
        .unwrap_or(65534)
}

/// Returns the path of a program from the newest installed PostgreSQL version.
fn postgres_bin(name: &str) -> Option<PathBuf> {
    let mut versions: Vec<(u32, PathBuf)> = fs::read_dir("/usr/lib/postgresql")
        .ok()?
        .flatten()
        .filter_map(|entry| {
            let version = entry.file_name().to_string_lossy().parse().ok()?;
            Some((version, entry.path().join("bin").join(name)))
        })
        .filter(|(_, path)| path.exists())
        .collect();
    versions.sort();
    versions.pop().map(|(_, path)| path)
}
