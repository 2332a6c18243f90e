//! `run`: starts a server, runs a command against it, and reports what the server saw if the command fails.

use std::fs;
use std::path::Path;
use std::process::{ExitCode, ExitStatus};

use anyhow::Context as _;
use rmq_lite_system::chaos::Chaos;
use tokio_util::sync::CancellationToken;

use super::args::RunArgs;
use super::start::Running;
use crate::config::{Settings, strict};
use crate::os::Signals;
use crate::runner::chaos::ChaosReport;
use crate::runner::child::{self, Stdout};
use crate::runner::control::Control;
use crate::runner::evidence::Evidence;
use crate::runner::failures::Failures;
use crate::runner::pool::{self, Lease, Pool};
use crate::runner::recorder::Recorder;
use crate::runner::small_store::SmallStore;
use crate::runner::{github, junit, report, security, seed, stderr};
use crate::server_file::RUN_DIRECTORY_VARIABLE;
use crate::testing::protocol;
use crate::web::api::{FaultRequest, read_faults};

/// Describes `--chaos`. It is no field of [`RunArgs`], which other programs build by naming all its fields.
pub(super) fn chaos_flag() -> clap::Arg {
    let flag = clap::Arg::new("chaos").long("chaos").value_name("SEED").num_args(0..=1).require_equals(true);
    flag.value_parser(clap::value_parser!(u64)).help(
        "Inject what RocketMQ is allowed to do: duplicate deliveries, lost send responses, reordering across queues, \
         rebalances and early transaction checks. `--chaos=SEED` repeats a run",
    )
}

/// Returns the seed if this process was called as `run --chaos`. A random one is printed, in case the run is killed.
fn chaos_seed() -> Option<u64> {
    // The parser has accepted the command line, so such a word is this flag, and its value a number.
    let mut words = std::env::args_os().skip(1).take_while(|word| word != "--");
    words.next().filter(|command| command == "run")?;
    let value = words.find_map(|word| word.to_str()?.strip_prefix("--chaos").map(str::to_owned))?;
    Some(value.trim_start_matches('=').parse().unwrap_or_else(|_| {
        let seed = fastrand::u64(..1_000_000);
        stderr::note(&format!("the chaos seed is {seed}"));
        seed
    }))
}

/// Runs a server around a command and returns the command's exit code.
pub(super) async fn run(
    settings: Settings,
    args: RunArgs,
    evidence: Option<Evidence>,
    recorder: Option<&Recorder>,
) -> ExitCode {
    Box::pin(try_run(settings, args, evidence, recorder)).await.unwrap_or_else(|cause| {
        stderr::error(&cause);
        ExitCode::from(2)
    })
}

async fn try_run(
    mut settings: Settings,
    args: RunArgs,
    evidence: Option<Evidence>,
    recorder: Option<&Recorder>,
) -> anyhow::Result<ExitCode> {
    let mut signals = Signals::new()?;
    let small_store = match &evidence {
        Some(evidence) => SmallStore::configure(&mut settings, &evidence.data_dir())?,
        None => None,
    };
    let temporary = evidence.as_ref().and_then(|evidence| evidence.mark_data_temporary(&settings));
    let _copies = seed::make_rereadable(&mut settings)?;
    security::add_token(&mut settings);
    let faults = args.fault.as_deref().map(faults_of).transpose()?.unwrap_or_default();
    let had_data = pool::has_data(&settings);
    let running = match Running::start(&settings).await {
        Ok(running) => running,
        Err(code) => return Ok(code),
    };
    stderr::if_error(small_store.as_ref().map_or(Ok(()), SmallStore::record_sizes));
    if had_data && settings.seed.is_none() {
        // A variable or a configuration file may have selected it without the user noticing.
        let root = settings.broker.store_root().display();
        stderr::note(&format!("using the existing store {root}; a reset deletes its data"));
    }
    if let Some(seed) = chaos_seed() {
        running.server.faults().start_chaos(Chaos::new(seed));
    }
    let failures = Failures::new(evidence.as_ref());
    let ended = async {
        let injected = crate::testing::inject_faults(&running.server, &faults).await;
        injected.with_context(|| fault_context(args.fault.as_deref().unwrap_or(Path::new(""))))?;
        let pool = Pool::new(&running.server, had_data, &settings, &faults, evidence.as_ref(), recorder);
        let control = Control::bind(&pool, &failures).await?;
        let mut env = pool.endpoints(&Lease::Own).env;
        env.insert(protocol::VARIABLE.to_owned(), control.address());
        // Servers that the tests start with their own flags are strict too.
        env.extend(
            settings.broker.strict().map(|version| (strict::VARIABLE.to_owned(), version.to_string())),
        );
        let data_dir = std::path::absolute(&running.endpoints().data_dir)?;
        env.insert(RUN_DIRECTORY_VARIABLE.to_owned(), data_dir.to_string_lossy().into_owned());
        let over = CancellationToken::new();
        let command = async {
            let _cancels = over.clone().drop_guard();
            let stdout = recorder.map_or(Stdout::Inherited, |recorder| recorder.stdout);
            let mut unset = security::variables_of_outer_server();
            unset.extend(variables_of_another_server(&data_dir));
            child::run(&args.command, &env, &unset, stdout, &mut signals).await
        };
        tokio::join!(command, control.serve(&over)).0
    };
    let ended: anyhow::Result<ExitStatus> = ended.await;
    if let Some(recorder) = recorder {
        recorder.status.set(ended.as_ref().ok().copied());
    }

    let has_failed = ended.as_ref().is_ok_and(|status| !status.success());
    let broker = running.server.broker().filter(|_| has_failed);
    let at_the_end = broker.as_ref().map_or_default(|broker| broker.findings_at_the_end());
    let mut report = if has_failed { failures.into_report(&at_the_end) } else { report::Report::default() };
    let chaos = running.server.faults().chaos().filter(|_| has_failed);
    report.chaos = chaos.map(|chaos| ChaosReport::new(chaos, std::env::args_os().skip(1)));
    stderr::findings(&report);
    stderr::chaos(&report);
    if let Some((evidence, chaos)) = evidence.as_ref().zip(report.chaos.as_ref()) {
        stderr::if_error(evidence.write_chaos(chaos));
    }
    stderr::if_error(github::report(&report));
    if let (Some(file), Ok(status)) = (&args.junit, &ended) {
        let written = file
            .parent()
            .map_or(Ok(()), fs::create_dir_all)
            .and_then(|()| fs::write(file, junit::suite(&args.command, *status, &report)));
        stderr::if_error(written.with_context(|| format!("cannot write {}", file.display())));
    }
    let (wanted, unwanted) = if has_failed { (evidence, None) } else { (None, evidence) };
    let kept_data = wanted.as_ref().map(Evidence::data_dir);
    let kept = wanted.map(|evidence| evidence.keep(broker.as_deref(), &at_the_end));
    drop(broker);
    if let Some(mark) = temporary.as_ref().filter(|_| !has_failed) {
        mark.discard();
    }
    if temporary.is_some() && has_failed {
        running.stop_and_save().await;
    } else {
        running.stop(&mut signals).await;
    }
    // The server has written there until now.
    drop(unwanted);
    if let Some((kept, data)) = kept.zip(kept_data) {
        stderr::if_error(security::remove_secrets(&settings, &data));
        stderr::if_error(small_store.map_or(Ok(()), |store| store.shrink()));
        stderr::if_error(kept.map(|directory| stderr::evidence(&report, &directory)));
    }
    ended.map(child::exit_code)
}

/// Returns the variables by which commands such as `clock` and `stop` would select a server other than the one in `data_dir`.
fn variables_of_another_server(data_dir: &Path) -> Vec<String> {
    let inherited = std::env::var_os("RMQ_LITE_DATA_DIR").and_then(|dir| std::path::absolute(dir).ok());
    if inherited.is_some_and(|dir| dir == data_dir) {
        return Vec::new();
    }
    ["RMQ_LITE_NAME", "RMQ_LITE_DATA_DIR"].map(str::to_owned).into()
}

/// Reads the file of `--fault`.
fn faults_of(file: &Path) -> anyhow::Result<Vec<FaultRequest>> {
    let bytes = fs::read(file).with_context(|| fault_context(file))?;
    let warn = |warning| stderr::note(&format!("{}: {warning}", file.display()));
    read_faults(&bytes, warn).with_context(|| fault_context(file))
}

fn fault_context(file: &Path) -> String {
    format!("cannot inject the faults in {}", file.display())
}
