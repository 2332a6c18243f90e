//! `store`: checks, dumps, exports and imports a store's directory without a server.
//!
//! The directory is an Apache `storePathRootDir`, or a data directory of rmq-lite, whose `broker/` and `slave/` are
//! such. `check`, `export` and `import` refuse one that a server uses, because it would change while they read it.
//! `dump` only warns, since each message is either there or not. Exit codes: 0 no problem, 1 a problem was found, 2 the
//! command cannot be carried out. Mirrors no class of the reference.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context as _, bail};
use clap::{Args, Subcommand};

use super::args::Instance;
use super::terminal::Progress;
use crate::broker;
use crate::clock::Clock;
use crate::config::keys::{BrokerKeys, Origin, Timings};
use crate::config::properties;
use crate::inspect::users::Source;
use crate::inspect::{
    Listener, UNFINISHED_RESTORE, check, export, has_unfinished_restore, import, repair, sizes,
};
use crate::store::{Error, StoreOptions, offline};

mod dump;
mod text;

const LOG_LENGTH: &str = "mappedFileSizeCommitLog";
const QUEUE_LENGTH: &str = "mappedFileSizeConsumeQueue";
const SECRETS: &str = "secrets";

/// What can be done with a store's directory.
#[derive(Clone, Debug, Subcommand)]
pub enum StoreArgs {
    /// Check every file for damage (exit code 1 if any is found); changes nothing without --repair
    Check(CheckArgs),
    /// Print messages, or entries of consume queues or index files
    Dump(dump::DumpArgs),
    /// Export messages, topics, groups, offsets and users to one JSON Lines file
    Export(ExportArgs),
    /// Import an exported file into a new or existing store; the messages get new store times
    Import(ImportArgs),
}

/// Selects a store.
#[derive(Clone, Debug, Default, Args)]
pub struct StorePlace {
    /// A storePathRootDir, or an rmq-lite data directory [default: that of --name, or else RMQ_LITE_DATA_DIR]
    #[arg(value_name = "DIR")]
    pub dir: Option<PathBuf>,
    /// Name of the server, used when no DIR is given [default: default]
    #[arg(long, value_name = "NAME", env = "RMQ_LITE_NAME")]
    pub name: Option<String>,
    /// Set a store configuration key, such as maxIndexNum=1000000; can be repeated. File sizes are detected automatically
    #[arg(long, value_name = "KEY=VALUE", value_parser = rmq_lite_commands::key_value)]
    pub set: Vec<(String, String)>,
}

/// Flags of `store check`.
#[derive(Clone, Debug, Default, Args)]
#[command(after_help = "Examples:
  rmq-lite store check  # the default server's store; stop it first
  rmq-lite store check /var/lib/rocketmq/store --json
  rmq-lite store check /var/lib/rocketmq/store --repair")]
pub struct CheckArgs {
    /// Which store.
    #[command(flatten)]
    pub place: StorePlace,
    /// Repair a damaged log, queues and index, so that the readable messages are served; removed data is kept in a backup directory
    #[arg(long)]
    pub repair: bool,
    /// Print a JSON array with one object per store
    #[arg(long)]
    pub json: bool,
}

/// Flags of `store export`.
#[derive(Clone, Debug, Default, Args)]
#[command(arg = secrets_flag())]
#[command(after_help = "Examples:
  rmq-lite store export -o all.jsonl  # the default server's store
  rmq-lite store export /var/lib/rocketmq/store --topic orders --topic %DLQ%billing -o orders.jsonl")]
pub struct ExportArgs {
    /// Which store.
    #[command(flatten)]
    pub place: StorePlace,
    /// Only this topic; can be repeated
    #[arg(long, value_name = "TOPIC")]
    pub topic: Vec<String>,
    /// File to write; it is created only when the export is complete
    #[arg(long, short = 'o', value_name = "FILE")]
    pub output: PathBuf,
}

/// Flags of `store import`.
#[derive(Clone, Debug, Default, Args)]
#[command(after_help = "Examples:
  rmq-lite store import all.jsonl /srv/fresh/broker  # then: rmq-lite start --data-dir /srv/fresh
  rmq-lite store import orders.jsonl --name lesson  # add to a stopped server")]
pub struct ImportArgs {
    /// A file written by `store export`
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// Which store; a directory that is not there or is empty becomes a new storePathRootDir.
    #[command(flatten)]
    pub place: StorePlace,
}

/// Describes `--secrets`. It is no field of [`ExportArgs`], which other programs build by naming all its fields.
fn secrets_flag() -> clap::Arg {
    let help = "Include the users' passwords, in plain text";
    clap::Arg::new(SECRETS).long(SECRETS).action(clap::ArgAction::SetTrue).help(help)
}

/// Says whether this process was called as `store export --secrets`.
fn has_secrets_flag() -> bool {
    super::parser::process_matches().is_ok_and(|words| {
        let export = words.subcommand_matches("store").and_then(|store| store.subcommand_matches("export"));
        export.is_some_and(|export| export.get_flag(SECRETS))
    })
}

/// Runs `rmq-lite store …`.
pub(super) fn run(args: &StoreArgs) -> ExitCode {
    let result = match args {
        StoreArgs::Check(args) => run_check(args),
        StoreArgs::Dump(args) => dump::run(args).map(|()| ExitCode::SUCCESS),
        StoreArgs::Export(args) => run_export(args),
        StoreArgs::Import(args) => run_import(args).map(|()| ExitCode::SUCCESS),
    };
    result.unwrap_or_else(|cause| {
        eprintln!("rmq-lite: {cause:#}");
        ExitCode::from(2)
    })
}

impl StorePlace {
    /// Returns the data directory that is meant without DIR.
    fn data_dir(&self) -> anyhow::Result<PathBuf> {
        let variable =
            std::env::var_os("RMQ_LITE_DATA_DIR").filter(|dir| !dir.is_empty() && self.name.is_none());
        Ok(Instance { name: self.name.clone(), data_dir: variable.map(PathBuf::from) }.dir()?)
    }

    /// Finds the selected stores, at least one.
    fn stores(&self) -> anyhow::Result<Vec<StoreOptions>> {
        self.stores_with_members(1)
    }

    /// Does the same, with up to `members_max` stores of a Raft group.
    fn stores_with_members(&self, members_max: usize) -> anyhow::Result<Vec<StoreOptions>> {
        let dir = match &self.dir {
            Some(dir) => std::path::absolute(dir)?,
            None => self.data_dir()?,
        };
        if !dir.is_dir() {
            bail!(
                "directory {} does not exist; specify a storePathRootDir or a data directory",
                dir.display()
            );
        }
        let members = (1..members_max).map(|number| dir.join(format!("broker-n{number}")));
        let roots: Vec<_> = ["broker", "slave"]
            .map(|role| dir.join(role))
            .into_iter()
            .chain(members)
            .filter(|dir| is_store(dir))
            .collect();
        if !is_store(&dir) && !roots.is_empty() {
            return roots.iter().map(|root| self.options(root)).collect();
        }
        let options = self.options(&dir)?;
        if !is_store(&dir) && !options.commit_log_dir.is_dir() {
            bail!("{} is not a store: it contains neither commitlog/ nor broker/commitlog/", dir.display());
        }
        Ok(vec![options])
    }

    /// Finds the store to import into, which may not exist yet; in a data directory it is the master's.
    fn new_store(&self) -> anyhow::Result<StoreOptions> {
        let dir = match &self.dir {
            Some(dir) => std::path::absolute(dir)?,
            None => self.data_dir()?.join("broker"),
        };
        let broker = dir.join("broker");
        if !is_store(&dir) && broker.is_dir() {
            return self.options(&broker);
        }
        let foreign = !is_store(&dir)
            && std::fs::read_dir(&dir).is_ok_and(|listed| {
                listed.flatten().any(|entry| !crate::os::is_ignored_file(&entry.file_name()))
            });
        if foreign {
            bail!("{} is not a store and is not empty; choose another directory", dir.display());
        }
        self.options(&dir)
    }

    /// Makes the options of the store in `root`. File lengths that are not configured are those of the files.
    fn options(&self, root: &Path) -> anyhow::Result<StoreOptions> {
        let keys = self.keys(root)?;
        let store_host = std::net::SocketAddr::from((std::net::Ipv4Addr::LOCALHOST, 10_911));
        let mut options = broker::store_options(&keys, store_host);
        if !keys.is_explicit(LOG_LENGTH) {
            options.commit_log_file_bytes =
                sizes::log_file_bytes(&options)?.unwrap_or(options.commit_log_file_bytes);
        }
        if !keys.is_explicit(QUEUE_LENGTH) {
            options.consume_queue_file_bytes =
                sizes::queue_file_bytes(&options)?.unwrap_or(options.consume_queue_file_bytes);
        }
        Ok(options)
    }

    /// Returns the keys of the broker that uses `root`, as far as they are known: those that administrators changed,
    /// and those given by flags.
    fn keys(&self, root: &Path) -> anyhow::Result<BrokerKeys> {
        let mut keys = BrokerKeys::default_for(Timings::Fast);
        let changed = root.join("config/broker.properties");
        if let Ok(bytes) = std::fs::read(&changed) {
            let read = properties::parse_file(&bytes)
                .with_context(|| format!("cannot read {}", changed.display()))?;
            keys.apply(&read, &changed)?;
        }
        keys.store_path_root_dir = root.to_string_lossy().into_owned();
        for (key, value) in &self.set {
            if let Some(note) = keys.set(key, value, Origin::Flag("--set"))?.note {
                bail!("{note}");
            }
        }
        Ok(keys)
    }
}

fn is_store(dir: &Path) -> bool {
    ["commitlog", "consumequeue", "checkpoint", "config/topics.json"]
        .iter()
        .any(|name| dir.join(name).exists())
}

/// Keeps servers out of a store while it is read; fails when one uses it.
fn hold(options: &StoreOptions, alone: bool) -> anyhow::Result<offline::Hold> {
    match offline::hold(options, alone) {
        Err(Error::Locked { .. }) => bail!(
            "a running server is using {}; stop it first with `rmq-lite stop`, or use a copy",
            options.root.display()
        ),
        held => Ok(held?),
    }
}

/// Shows how far a job is; the bar is gone before its result is printed.
fn with_progress<T>(job: impl FnOnce(Listener<'_>) -> T) -> T {
    let progress = Progress::new();
    job(&|phase, done, all| progress.bytes(phase, done, all))
}

fn run_check(args: &CheckArgs) -> anyhow::Result<ExitCode> {
    let mut reports = Vec::new();
    let stores = args.place.stores_with_members(crate::config::dledger::MEMBERS_MAX)?;
    let is_member = |options: &StoreOptions| options.root.join(crate::raft::DIRECTORY).is_dir();
    let is_group = stores.iter().filter(|options| is_member(options)).count() > 1;
    for options in stores {
        let _held = hold(&options, args.repair)?;
        let report = with_progress(|listener| check::check(&options, listener))?;
        if !args.json {
            text::print_report(&report);
        }
        if args.repair && is_group && is_member(&options) && report.has_damage_in(&options.commit_log_dir) {
            eprintln!(
                "not repaired: {} would lose messages that the other Raft members may have; move it away, and it will \
                 resync from them. To repair it anyway, pass that directory",
                options.root.display()
            );
        } else if args.repair && !report.clean {
            let length_is_said = args.place.keys(&options.root)?.is_explicit(LOG_LENGTH);
            let done = with_progress(|listener| {
                repair::repair(&options, &report, length_is_said, Clock::new().now_ms(), listener)
            })?;
            for step in &done.steps {
                eprintln!("repaired: {step}");
            }
            let config_dir = options.root.join("config");
            if report.has_damage_in(&config_dir) {
                eprintln!(
                    "not repaired: the files in {}; correct those that are unreadable, or move them away",
                    config_dir.display()
                );
            }
            eprintln!(
                "the removed data is backed up in {}; start the server, then check again",
                done.backup.display()
            );
        }
        reports.push(report);
    }
    if args.json {
        println!("{}", serde_json::to_string(&reports)?);
    }
    Ok(if reports.iter().all(|report| report.clean) { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn run_export(args: &ExportArgs) -> anyhow::Result<ExitCode> {
    let stores = args.place.stores()?;
    // A slave has the same messages as its master.
    let options = stores.first().context("no store was found")?;
    let _held = hold(options, false)?;
    let folder =
        args.output.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let mut file = tempfile::Builder::new()
        .prefix(".rmq-lite-export")
        .tempfile_in(folder)
        .with_context(|| format!("cannot write to {}", folder.display()))?;
    let (mut out, with_passwords) = (BufWriter::new(&mut file), has_secrets_flag());
    let done = with_progress(|listener| {
        export::export(options, &args.topic, with_passwords, &mut out, Clock::new().now_ms(), listener)
    })?;
    out.flush()?;
    drop(out);
    file.as_file().sync_all()?;
    file.persist(&args.output).with_context(|| format!("cannot write {}", args.output.display()))?;
    println!(
        "exported to {}: {} messages, {} topics, {} groups, {} offsets",
        args.output.display(),
        done.messages,
        done.topics,
        done.groups,
        done.offsets
    );
    match (done.users, with_passwords) {
        (0, _) => {}
        (users, true) => println!("exported {users} users with their passwords; keep the file secret"),
        (users, false) => {
            println!("exported {users} users without their passwords; `--secrets` includes them");
        }
    }
    if done.system > 0 {
        println!(
            "not exported: {} messages in system topics (delays, timers, transactions, traces)",
            done.system
        );
    }
    if done.passed_over > 0 {
        println!(
            "not exported: {} messages that were deleted or compacted away, or have unreadable properties",
            done.passed_over
        );
    }
    let is_unfinished = has_unfinished_restore(options);
    if is_unfinished {
        eprintln!("rmq-lite: the export may be incomplete: {UNFINISHED_RESTORE}");
    }
    if done.bad_bytes > 0 {
        eprintln!(
            "rmq-lite: {} bytes of the commit log are not valid messages; run `rmq-lite store check` to locate them",
            done.bad_bytes
        );
    }
    Ok(if is_unfinished || done.bad_bytes > 0 { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

fn run_import(args: &ImportArgs) -> anyhow::Result<()> {
    let options = args.place.new_store()?;
    if has_unfinished_restore(&options) {
        bail!("nothing was imported: {UNFINISHED_RESTORE}");
    }
    let mut file = File::open(&args.file).with_context(|| format!("cannot open {}", args.file.display()))?;
    let done =
        with_progress(|listener| import::import(&mut file, Source::File(&args.file), &options, listener))
            .with_context(|| format!("{}", args.file.display()))?;
    println!(
        "imported into {}: {} messages, {} new topics, {} new groups, {} new offsets",
        options.root.display(),
        done.messages,
        done.topics,
        done.groups,
        done.offsets
    );
    if done.users > 0 {
        println!("imported {} new users", done.users);
    }
    for warning in &done.warnings {
        eprintln!("rmq-lite: {warning}");
    }
    if done.renumbered > 0 {
        println!(
            "the messages in {} queues have new offsets; consumer offsets were adjusted to match",
            done.renumbered
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests;
