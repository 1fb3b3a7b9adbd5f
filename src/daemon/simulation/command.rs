//! `systole lab sim`: runs simulation seeds and prints the violations found.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;

use super::{Scenario, Script, Source, find_detecting_seed_in, simulate};
use crate::clock::Mono;
use crate::seeded::{Bug, seed};

/// Options of `systole lab sim`.
#[derive(Debug, Args)]
pub struct SimArgs {
    /// Number of seeds to run
    #[arg(long, default_value_t = 100)]
    seeds: u64,
    /// First seed
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Scenario: generated (the seed selects nodes, fencing and configuration), or a fixed one:
    /// three, three-fencing, three-stateful, three-freeze, five, five-fencing, two-witness,
    /// two-witness-fencing, two-node, takeover, takeover-fencing, takeover-five, takeover-witness,
    /// takeover-mixed, interruptions, interruptions-fencing, isolation, automatic, automatic-fencing or
    /// hundred. By default each seed picks one (except the last four)
    #[arg(long)]
    scenario: Option<String>,
    /// Inject bursts of faults for this many simulated minutes, at least one burst [default: 30;
    /// with bugs: 0]
    #[arg(long)]
    minutes: Option<u64>,
    /// Enable a seeded bug, by its name in src/core/seeded.rs
    #[arg(long)]
    bug: Option<String>,
    /// Find the first seed that detects the given bug, or each seeded bug, and print a table
    #[arg(long)]
    hunt: bool,
    /// Save the fault script of each failing run in this directory
    #[arg(long, value_name = "DIR")]
    save: Option<PathBuf>,
    /// Replay a saved fault script. Each seed varies its timing; the first repeats the original
    #[arg(long, value_name = "FILE", conflicts_with_all = ["scenario", "minutes", "hunt", "save"])]
    script: Option<PathBuf>,
    /// Print one JSON object per seed
    #[arg(long)]
    json: bool,
    /// Print the event trace
    #[arg(long)]
    trace: bool,
}

/// Runs the seeds. Exits with 1 if an invariant was violated.
pub fn lab(sim: &SimArgs) -> ExitCode {
    let scenario = match &sim.scenario {
        None => None,
        Some(name) => match Scenario::named(name) {
            Some(scenario) => Some(scenario),
            None => {
                let names: Vec<_> = super::SCENARIOS
                    .iter()
                    .chain([&super::GENERATED])
                    .map(|s| s.name)
                    .collect();
                eprintln!("there is no scenario `{name}`: use {}", names.join(", "));
                return ExitCode::from(64);
            }
        },
    };
    let bug = match &sim.bug {
        None => None,
        Some(name) => match all_bugs().find(|b| format!("{b:?}") == *name) {
            Some(bug) => Some(bug),
            None => {
                eprintln!("there is no bug `{name}`: src/core/seeded.rs lists them");
                return ExitCode::from(64);
            }
        },
    };
    if sim.hunt {
        return find_seeded_bugs(sim, scenario, bug);
    }
    let minutes = sim.minutes.unwrap_or(if bug.is_some() { 0 } else { 30 });
    let scenario = scenario.or_else(|| Scenario::for_bug(bug?));
    let script = match sim.script.as_deref().map(read_script).transpose() {
        Ok(script) => script,
        Err(why) => {
            eprintln!("{why}");
            return ExitCode::from(64);
        }
    };
    seed(bug);
    let mut out = std::io::stdout().lock();
    let (begun, mut simulated, mut failed) = (Mono::now(), 0, 0);
    for seed in sim.from..sim.from.saturating_add(sim.seeds) {
        let source = match &script {
            Some(script) => Source::Script(script.clone(), seed.wrapping_sub(1)),
            None => Source::Seed(
                seed,
                scenario.unwrap_or_else(|| Scenario::for_seed(seed)),
                minutes,
            ),
        };
        let (report, script) = simulate(source, sim.trace);
        if let (Some(dir), Some(violation)) = (&sim.save, &report.wrong) {
            save_script(dir, &script, violation);
        }
        simulated += report.simulated_ms;
        let mut lines = report.trace.clone();
        if sim.json {
            lines.push(serde_json::to_string(&report).unwrap_or_default());
        } else if let Some(violation) = &report.wrong {
            lines.push(format!("seed {seed}: {violation}"));
            lines.extend((sim.script.is_none()).then(|| format!("    {}", report.command_line())));
        }
        failed += u64::from(report.wrong.is_some());
        for line in lines {
            // The reader has closed the pipe.
            if writeln!(out, "{line}").is_err() {
                return ExitCode::SUCCESS;
            }
        }
    }
    let took = Mono::now().since(begun).max(1);
    eprintln!(
        "{} seeds, {failed} failed; {} s simulated in {}.{:03} s: {} times real time",
        sim.seeds,
        simulated / 1_000,
        took / 1_000,
        took % 1_000,
        simulated / took
    );
    ExitCode::from(u8::from(failed > 0))
}

fn read_script(path: &Path) -> Result<Script, String> {
    let text = std::fs::read_to_string(path).map_err(|e| e.to_string());
    let script = text.and_then(|text| text.parse());
    script.map_err(|why| format!("cannot replay {}: {why}", path.display()))
}

fn save_script(dir: &Path, script: &Script, violation: &str) {
    let path = dir.join(format!("{}-{}.txt", script.scenario.name, script.seed));
    let text = format!("# {}\n{script}", violation.replace('\n', " "));
    if let Err(e) = std::fs::create_dir_all(dir).and_then(|()| std::fs::write(&path, text)) {
        eprintln!("cannot save {}: {e}", path.display());
    }
}

fn all_bugs() -> impl Iterator<Item = Bug> {
    let groups = [
        &Bug::ALL[..],
        &Bug::TWO_NODE,
        &Bug::TAKEOVER,
        &Bug::ISOLATION,
        &Bug::MEMBERSHIP,
    ];
    groups.concat().into_iter()
}

/// Prints the first seed that detects each bug (or the given one), and the violation.
fn find_seeded_bugs(sim: &SimArgs, scenario: Option<Scenario>, only: Option<Bug>) -> ExitCode {
    let mut out = std::io::stdout().lock();
    let (mut all, mut found) = (0, 0);
    for bug in all_bugs().filter(|b| only.is_none_or(|o| o == *b)) {
        let seeds = sim.from..sim.from.saturating_add(sim.seeds);
        let scenario = scenario.or(Scenario::for_bug(bug));
        let report = find_detecting_seed_in(scenario, bug, seeds, sim.minutes.unwrap_or(0));
        all += 1;
        found += u64::from(report.is_some());
        let line = match report {
            Some(report) => {
                let violation = report.wrong.as_deref().unwrap_or_default();
                format!(
                    "{bug:?}: seed {} of {}: {violation}",
                    report.seed, report.scenario
                )
            }
            None => format!("{bug:?}: not found in {} seeds", sim.seeds),
        };
        if writeln!(out, "{line}").and_then(|()| out.flush()).is_err() {
            return ExitCode::SUCCESS;
        }
    }
    eprintln!("{found} of {all} bugs found");
    ExitCode::from(u8::from(found < all))
}
