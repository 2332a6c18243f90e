//! `completions` and `man`: the command line as shells and `man` want it, from the same source as `--help`.
//!
//! The script for a shell calls this program at each Tab, which asks the running server for the names of topics and groups.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use clap::Args;
use clap_complete::env::Shells;
use clap_complete::{ArgValueCandidates, CompleteEnv, CompletionCandidate, Shell};

use super::target::Target;
use crate::broker::name::{is_system_group, is_system_topic, validate_group, validate_kept_topic};
use crate::collect::CollectTree as _;
use rmq_lite_client::Cluster;
use rmq_lite_terminal::access_flags::AccessFlags;
use rmq_lite_terminal::{ServerFlags, print_unescaped_line};

/// The variable in which a script names its shell when it wants candidates.
const ASKED_BY: &str = "_RMQ_LITE_COMPLETE";
/// How long a Tab may wait for names.
const NAMES_LIMIT: Duration = Duration::from_secs(2);

/// Flags of `completions`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples:
  rmq-lite completions bash >> ~/.bash_completion
  rmq-lite completions zsh >> ~/.zshrc  # after compinit
  rmq-lite completions fish > ~/.config/fish/completions/rmq-lite.fish")]
pub struct CompletionsArgs {
    /// Shell to generate the script for
    pub shell: Shell,
}

/// Flags of `man`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Example:
  rmq-lite man ~/.local/share/man/man1")]
pub struct ManArgs {
    /// Directory to write the man pages to
    pub dir: PathBuf,
}

/// `rmq-lite completions SHELL`
pub(super) fn completions(args: CompletionsArgs) -> anyhow::Result<ExitCode> {
    let shells = Shells::builtins();
    let shell = shells.completer(&args.shell.to_string()).context("this shell is not supported")?;
    let mut script = Vec::new();
    shell.write_registration(ASKED_BY, "rmq-lite", "rmq-lite", "rmq-lite", &mut script)?;
    print_unescaped_line(String::from_utf8(script)?.trim_end())?;
    Ok(ExitCode::SUCCESS)
}

/// Prints the candidates for a word and ends the process, if it was started by such a script.
pub(super) fn complete_if_asked() {
    let mut words: Vec<_> = std::env::args_os().collect();
    // Bash splits `-n host:1` and `--name=a` at the sign. As `-n host -n 1` and `--name= --name a` every word keeps its place, and
    // no part is taken for an argument.
    for at in 2..words.len() {
        let [.., second_last, last, word] = &mut words[..=at] else { continue };
        if word == ":" {
            word.clone_from(second_last);
        } else if word == "=" {
            word.clone_from(last);
            last.push("=");
        }
    }
    // Read here, because the engine removes the variable.
    let is_bash = std::env::var_os(ASKED_BY).is_some_and(|shell| shell == "bash");
    let engine = CompleteEnv::with_factory(|| with_names(super::command(), is_bash)).var(ASKED_BY);
    if engine
        .try_complete(words, std::env::current_dir().ok().as_deref())
        .unwrap_or_else(|cause| cause.exit())
    {
        std::process::exit(0);
    }
}

/// Has every argument that is a topic or a group completed by the names at the server.
fn with_names(command: clap::Command, is_bash: bool) -> clap::Command {
    if command.get_name() == "create" {
        return command;
    }
    command.mut_subcommands(|below| with_names(below, is_bash)).mut_args(|arg| match arg.get_id().as_str() {
        "topic" | "topics" | "topic_flag" => {
            arg.add(ArgValueCandidates::new(move || candidates(topics, is_bash)))
        }
        "group" => arg.add(ArgValueCandidates::new(move || candidates(groups, is_bash))),
        _ => arg,
    })
}

/// Asks the server that the line names so far. Without an answer there are no candidates, and no error in the middle of the line.
fn candidates(
    names: impl AsyncFnOnce(&Cluster) -> anyhow::Result<BTreeSet<String>>,
    is_bash: bool,
) -> Vec<CompletionCandidate> {
    let words: Vec<_> = std::env::args_os().map(|word| word.to_string_lossy().into_owned()).collect();
    // Bash splits words at these.
    let line = words.join("\n").replace("\n:\n", ":").replace("\n=\n", "=");
    let value = |flag: &str| {
        let mut words = line.split('\n');
        let rest = words.find_map(|word| {
            word.strip_prefix(flag).filter(|rest| rest.is_empty() || rest.starts_with('='))
        })?;
        let word = rest.strip_prefix('=').or_else(|| words.next())?;
        Some(word.trim_matches(['"', '\'']).to_owned())
    };
    let ask = || {
        let target = Target::new(ServerFlags {
            namesrv: value("-n").or_else(|| value("--namesrv")),
            web: value("--web"),
            name: value("--name"),
            data_dir: value("--data-dir").map(Into::into),
            access: AccessFlags {
                user: value("--user"),
                tls: words.iter().any(|word| word == "--tls"),
                ca: value("--tls-ca").map(Into::into),
                certificate: value("--tls-cert").map(Into::into),
                key: value("--tls-key").map(Into::into),
            },
        });
        target.sign_in()?;
        let names = async { names(&Cluster::behind(&target.name_servers().await?)).await };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let names = runtime.block_on(async { tokio::time::timeout(NAMES_LIMIT, names).await });
        // A lookup of a host's name may still block.
        runtime.shutdown_background();
        names?
    };
    // Bash inserts a candidate as it is; the other shells quote it. A remote cluster may report any text as a name.
    let legal = ask()
        .unwrap_or_default()
        .into_iter()
        .filter(|name| validate_kept_topic(name).is_ok() || validate_group(name).is_ok());
    legal
        .map(|name| CompletionCandidate::new(if is_bash { name.replace('|', "\\|") } else { name }))
        .collect()
}

async fn topics(cluster: &Cluster) -> anyhow::Result<BTreeSet<String>> {
    Ok(cluster.topics().await?.into_iter().filter(|topic| !is_system_topic(topic)).collect_tree())
}

async fn groups(cluster: &Cluster) -> anyhow::Result<BTreeSet<String>> {
    let mut groups = BTreeSet::new();
    for (_, known) in cluster.groups().await? {
        groups.extend(known.subscription_group_table.into_keys().filter(|group| !is_system_group(group)));
    }
    Ok(groups)
}

/// `rmq-lite man DIR`
pub(super) fn man(args: ManArgs) -> anyhow::Result<ExitCode> {
    let write = |dir: &Path| {
        std::fs::create_dir_all(dir).and_then(|()| clap_mangen::generate_to(super::command(), dir))
    };
    write(&args.dir).with_context(|| format!("cannot write to {}", args.dir.display()))?;
    let page = crate::escape::shell_operand(&args.dir.join("rmq-lite.1").to_string_lossy());
    println!("wrote the man pages to {}; read them with: man {page}", args.dir.display());
    Ok(ExitCode::SUCCESS)
}
