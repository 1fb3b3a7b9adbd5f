use super::*;
use std::future::pending;
use std::os::unix::fs::PermissionsExt;

fn script(dir: &Path, text: &str) -> PathBuf {
    let path = dir.join("agent");
    std::fs::write(&path, text).expect("a temporary directory is writable");
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755))
        .expect("chmod succeeds");
    path
}

async fn shell(text: &str, timeout_ms: u64) -> ProcessOutput {
    let dir = tempfile::tempdir().expect("temporary directory");
    let program = script(dir.path(), &format!("#!/bin/sh\n{text}\n"));
    let spec = ProcessSpec::new(program).env("PATH", "/usr/bin:/bin");
    run(spec.timeout(Duration::from_millis(timeout_ms)), pending()).await
}

fn gone(pid: i32) -> bool {
    // A killed orphan may stay a zombie briefly, or forever if there is no init to reap it.
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.is_empty() || stat.contains(") Z")
}

#[tokio::test]
async fn captures_exit_code_and_both_streams() {
    let output = shell("echo out; echo err >&2; exit 255", 5000).await;
    assert_eq!(output.how, ProcessExit::Exited(255));
    assert_eq!(
        (output.stdout.text(), output.stderr.text()),
        ("out\n".into(), "err\n".into())
    );
}

#[tokio::test]
async fn a_hanging_program_is_killed_with_its_group() {
    let output = shell("sleep 100 & echo $!; wait", 200).await;
    assert_eq!(output.how, ProcessExit::TimedOut);
    assert!(output.run_ms < 3000, "{}", output.run_ms);
    let pid: i32 = output
        .stdout
        .text()
        .trim()
        .parse()
        .expect("the script prints a pid");
    for _ in 0..500 {
        if gone(pid) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("child {pid} of the hanging program is still there");
}

#[tokio::test]
async fn a_stall_of_the_caller_is_no_timeout_of_the_program() {
    let limit = Duration::from_millis(10);
    // The exit and the deadline are then seen together, in random order.
    for _ in 0..20 {
        let file = tempfile::NamedTempFile::new().unwrap();
        let spec = ProcessSpec::new("/bin/sh").arg("-c").arg("echo $$ > $0");
        let pid = || std::fs::read_to_string(&file).ok()?.trim().parse().ok();
        let stall = async {
            while !pid().is_some_and(gone) {
                std::thread::sleep(limit);
            }
            std::thread::sleep(2 * limit);
            pending().await
        };
        let output = run(spec.arg(file.path()).timeout(limit), stall).await;
        assert_eq!(output.how, ProcessExit::Exited(0));
    }
}

#[tokio::test]
async fn an_action_that_waits_for_its_stalled_caller_continues() {
    let limit = Duration::from_secs(3);
    // The output exceeds the pipe's capacity, so the program blocks until the stall ends.
    let spec = ProcessSpec::new("/bin/sh").timeout(limit).arg("-c");
    let spec = spec.arg("sleep 0.1; head -c 10000000 /dev/zero");
    let stall = || async {
        tokio::task::yield_now().await;
        std::thread::sleep(limit);
        pending().await
    };
    assert_eq!(run(spec.clone(), stall()).await.how, ProcessExit::TimedOut);
    assert_eq!(run_action(spec, stall()).await.how, ProcessExit::Exited(0));
}

#[tokio::test]
async fn stop_kills_program() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let program = script(dir.path(), "#!/bin/sh\nsleep 100\n");
    let stop = tokio::time::sleep(Duration::from_millis(50));
    let output = run(ProcessSpec::new(program).env("PATH", "/usr/bin:/bin"), stop).await;
    assert_eq!(output.how, ProcessExit::Stopped);
}

#[tokio::test]
async fn large_output_is_truncated_without_blocking() {
    let output = shell("echo first; head -c 100000000 /dev/zero; echo last", 60_000).await;
    assert_eq!(output.how, ProcessExit::Exited(0));
    assert!(output.stdout.len() <= 64 * 1024 && output.stdout.truncated());
    let text = output.stdout.text();
    assert!(
        text.starts_with("first\n") && text.ends_with("last\n"),
        "head and tail are kept"
    );
    assert!(
        text.contains("truncated: 99934"),
        "the truncation is marked"
    );
}

#[tokio::test]
async fn background_child_does_not_delay_completion() {
    let output = shell("echo before; (sleep 3; echo late) & exit 0", 10_000).await;
    assert_eq!(output.how, ProcessExit::Exited(0));
    assert_eq!(output.stdout.text(), "before\n");
    assert!(
        output.run_ms < 2000,
        "waited for the pipe: {} ms",
        output.run_ms
    );
}

#[tokio::test]
async fn program_need_not_read_all_input() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let program = script(dir.path(), "#!/bin/sh\nread a; echo \"got $a\"\n");
    let mut spec = ProcessSpec::new(program);
    spec.stdin = Some([b"action=off\n".to_vec(), vec![b'x'; 1_000_000]].concat());
    let output = run(spec, pending()).await;
    assert_eq!(
        (output.how, output.stdout.text()),
        (ProcessExit::Exited(0), "got action=off\n".into())
    );
}

#[tokio::test]
async fn exec_failure_reports_errno() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let output = run(ProcessSpec::new(dir.path().join("none")), pending()).await;
    assert_eq!(
        output.how,
        ProcessExit::CannotExec(2, "No such file or directory".into())
    );
    let plain = dir.path().join("plain");
    std::fs::write(&plain, "text").expect("writable");
    let output = run(ProcessSpec::new(&plain), pending()).await;
    assert_eq!(
        output.how,
        ProcessExit::CannotExec(13, "Permission denied".into())
    );
    let program = script(dir.path(), "#!/no/such/interpreter\n");
    let output = run(ProcessSpec::new(program), pending()).await;
    assert_eq!(
        output.how,
        ProcessExit::CannotExec(2, "No such file or directory".into())
    );
}

#[tokio::test]
async fn terminating_signal_is_reported() {
    let output = shell("kill -TERM $$", 5000).await;
    assert_eq!(output.how, ProcessExit::Signaled(15));
    assert_eq!(signal_text(15), "Terminated");
}

#[tokio::test(start_paused = true)]
async fn spawn_waits_for_descriptors_until_its_time_limit() {
    for (limit_s, is_spawned) in [(20, true), (2, false)] {
        let available_at = Instant::now() + Duration::from_secs(10);
        let spawn = || match Instant::now() < available_at {
            true => Err(rustix::io::Errno::MFILE.into()),
            false => Ok(()),
        };
        let spawned = spawn_with_retry(Duration::from_secs(limit_s), spawn).await;
        assert_eq!(spawned.is_ok(), is_spawned);
    }
}
