//! Shared-disk (SBD) fencing with Debian's unmodified `sbd` and `fence_sbd`. The disk is a loop
//! device visible to all hosts. A file serves as a host's watchdog, and the scenario simulates the
//! hardware behind it.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::Duration;

use systole_host::clock::Mono;
use systole_lab::cluster::Cluster;
use systole_lab::lab::Lab;

use crate::cluster::lab_of;

pub(crate) const SCENARIOS: &[crate::Scenario] = &[(
    "sbd::fences_only_nodes_that_watch_their_slot",
    fences_only_nodes_that_watch_their_slot,
)];

const SBD: &str = "/usr/sbin/sbd";

/// A loop device that is removed when it is last closed.
struct SharedDisk {
    device: String,
    _open: fs::File,
    _image: tempfile::TempDir,
}

impl SharedDisk {
    fn make() -> Result<Self, String> {
        let dir = tempfile::tempdir().unwrap();
        let image = dir.path().join("disk");
        fs::write(&image, vec![0; 2 << 20]).unwrap();
        let device = output("losetup", &["--find", "--show", image.to_str().unwrap()])?;
        let device = device.trim().to_owned();
        let open = fs::File::open(&device);
        output("losetup", &["--detach", &device])?;
        Ok(Self {
            _open: open.map_err(|e| e.to_string())?,
            device,
            _image: dir,
        })
    }

    fn sbd(&self, words: &[&str]) -> String {
        output(SBD, &[&["-d", &self.device], words].concat()).unwrap()
    }
}

fn output(program: &str, words: &[&str]) -> Result<String, String> {
    let output = Command::new(program).args(words).output();
    let output = output.map_err(|e| format!("{program}: {e}"))?;
    let (out, err) = (&output.stdout, &output.stderr);
    let text = format!(
        "{}{}",
        String::from_utf8_lossy(out),
        String::from_utf8_lossy(err)
    );
    match output.status.success() {
        true => Ok(text),
        false => Err(format!("{program} {}: {text}", words.join(" "))),
    }
}

/// Simulates the hardware watchdog: cuts power once keepalives stop. Returns the time at which the
/// watchdog expired.
fn play_watchdog(lab: &Lab, host: &str, dog: &Path) -> Mono {
    let number = |text: &str, name: &str| {
        let at = text.find(name)? + name.len();
        text[at..].split_whitespace().next()?.parse::<u64>().ok()
    };
    let until = Mono::now().plus(60_000);
    loop {
        let text = fs::read_to_string(dog).unwrap_or_default();
        if let (Some(timeout), Some(fed)) = (number(&text, "timeout_ms="), number(&text, "fed_at="))
            && Mono::now().since(Mono(fed)) > timeout
        {
            lab.crash(host).unwrap();
            return Mono(fed + timeout);
        }
        assert!(
            Mono::now() < until,
            "{host} still sends watchdog keepalives: {text}"
        );
        thread::sleep(Duration::from_millis(20));
    }
}

fn cib(cluster: &Cluster<'_>) -> String {
    let program = cluster.lab.bin().join("systole");
    let words = [program.to_str().unwrap(), "cibadmin", "--query"];
    cluster
        .run("host1", &words)
        .map_or(String::new(), |output| output.out)
}

/// Restarts a host's daemon with a watchdog and an SBD slot.
fn let_it_obey(cluster: &Cluster<'_>, host: &str, disk: &SharedDisk) -> PathBuf {
    let (config, dog) = (
        cluster.lab.disk(host).join("node.toml"),
        cluster.lab.disk(host).join("dog"),
    );
    cluster.systole(host, &["stop"]).unwrap();
    let more = format!(
        "\n[watchdog]\ndevice = {dog:?}\ntimeout = \"2s\"\n\n[sbd]\ndevices = [{:?}]\n",
        disk.device
    );
    fs::write(&config, fs::read_to_string(&config).unwrap() + &more).unwrap();
    cluster.start_daemon(host).unwrap();
    cluster.await_all_online(30_000).unwrap();
    dog
}

fn fences_only_nodes_that_watch_their_slot() {
    for program in [SBD, "/usr/sbin/fence_sbd"] {
        if !Path::new(program).exists() {
            return crate::skip(&format!(
                "{program} is missing: install sbd and fence-agents"
            ));
        }
    }
    let disk = match SharedDisk::make() {
        Ok(disk) => disk,
        Err(why) => return crate::skip(&format!("no loop device is available: {why}")),
    };
    disk.sbd(&["-1", "2", "-4", "5", "create"]);
    let lab = lab_of(3, false);
    let cluster = Cluster::bootstrap(&lab, None).unwrap();
    cluster.await_all_online(30_000).unwrap();
    let text = format!(
        "property stonith-enabled=true\nprimitive disk stonith:fence_sbd params devices={} \
         pcmk_host_list=\"host1 host2 host3\" op monitor interval=60s timeout=20s\n",
        disk.device
    );
    cluster.load(&text).unwrap();
    let dog = let_it_obey(&cluster, "host3", &disk);
    let obeys = || cib(&cluster).contains("sbd-disks=");
    cluster
        .wait("host3 to report that it watches its slot", 20_000, obeys)
        .unwrap();
    let slots = disk.sbd(&["list"]);
    assert!(
        slots.contains("host3\tclear") && !slots.contains("host2"),
        "{slots}"
    );

    // A node that does not monitor its slot cannot be fenced through the disk.
    let doctor = cluster.run(
        "host1",
        &[cluster.lab.bin().join("crm").to_str().unwrap(), "doctor"],
    );
    let found = doctor.unwrap().out;
    assert!(
        found.contains("disk can't fence host2") && !found.contains("fence host3"),
        "{found}"
    );
    let refused = cluster
        .crm("host1", &["node", "fence", "host2"])
        .unwrap_err()
        .to_string();
    assert!(
        refused.contains("host2 does not report that it watches its SBD slot"),
        "{refused}"
    );
    assert!(lab.is_on("host2"));

    // A test message is received and cleared.
    disk.sbd(&["message", "host3", "test"]);
    assert!(disk.sbd(&["list"]).contains("host3\tclear"));

    // A node that monitors its slot self-fences, and is dead before the agent reports success.
    thread::scope(|scope| {
        let fence = scope.spawn(|| cluster.crm("host1", &["node", "fence", "host3"]));
        play_watchdog(&lab, "host3", &dog);
        assert!(
            !fence.is_finished(),
            "fencing was confirmed while the host was alive"
        );
        fence.join().unwrap().unwrap();
    });
    let said = fs::read_to_string(&dog).unwrap();
    assert!(
        said.starts_with("timeout_ms=0 ") && said.contains("Reset"),
        "{said}"
    );
    assert!(disk.sbd(&["list"]).contains("host3\treset"));

    // The poison pill was for the previous incarnation and is ignored after the reboot.
    lab.boot("host3").unwrap();
    cluster.start_daemon("host3").unwrap();
    cluster.await_all_online(30_000).unwrap();
    let is_clear = || disk.sbd(&["list"]).contains("host3\tclear");
    cluster.wait("an empty slot", 20_000, is_clear).unwrap();
    thread::sleep(Duration::from_secs(2));
    let said = fs::read_to_string(&dog).unwrap();
    assert!(said.starts_with("timeout_ms=2000 "), "{said}");

    // A node that loses its SBD disk keeps running as long as its peers hear from it. If it is also
    // isolated, it resets within the message timeout.
    fs::write(&disk.device, vec![0; 1 << 20]).unwrap();
    thread::sleep(Duration::from_secs(6));
    let fed = fs::read_to_string(&dog).unwrap();
    thread::sleep(Duration::from_secs(2));
    assert_ne!(
        fs::read_to_string(&dog).unwrap(),
        fed,
        "the watchdog gets no keepalives"
    );
    lab.cut("host3").unwrap();
    let cut = Mono::now();
    let reset = play_watchdog(&lab, "host3", &dog);
    assert!(reset < cut.plus(5_000), "{} ms", reset.since(cut));
}
