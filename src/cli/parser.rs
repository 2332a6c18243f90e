//! Assembles the clap parser from the commands' own flags and the shared ones.
//!
//! The parser of all commands takes milliseconds to build. So a command line first goes to a parser that
//! has only its command. The whole one is the fallback: for help, errors and commands that are not in [`Cli`].

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue};
use clap::{ArgMatches, Args as _, Command, CommandFactory as _};
use rmq_lite_terminal::ServerFlags;
use rmq_lite_terminal::access_flags::AccessFlags;

use super::args::{RunArgs, StartArgs};
use super::{Cli, acl, compact, doctor, examples, export, help, record, run, security_flags, tls};

/// Describes the whole command line. What stands below a command has those of its examples that are about it.
pub fn command() -> Command {
    let program = Cli::command().subcommand(acl::command()).mut_subcommands(with_common_flags).subcommands([
        tls::command(),
        export::command(),
        compact::command(),
    ]);
    help::grouped(program).mut_subcommands(|noun| with_examples(with_added_flags(noun)))
}

/// Parses a command line whose first word is the program's name, with the same result as [`command`].
pub(super) fn matches(words: &[OsString]) -> Result<ArgMatches, clap::Error> {
    let noun = words.get(1).and_then(|name| single_command(name.to_str()?));
    let parse = |program: Command| with_flags_before_variables(program, words).try_get_matches_from(words);
    let parsed = noun.and_then(|noun| parse(Command::new("rmq-lite").subcommand(noun)).ok());
    parsed.map_or_else(|| parse(command()).map_err(|error| with_port_flags(error, words)), Ok)
}

/// Suggests the command's port flags for `--port`. Clap would suggest `--ports-file`, which accepts a number as a file name.
fn with_port_flags(mut error: clap::Error, words: &[OsString]) -> clap::Error {
    let is = |kind, flag: &str| error.get(kind) == Some(&ContextValue::String(flag.to_owned()));
    let is_misleading =
        is(ContextKind::InvalidArg, "--port") && is(ContextKind::SuggestedArg, "--ports-file");
    let Some(noun) = words.get(1).filter(|_| is_misleading).and_then(|name| single_command(name.to_str()?))
    else {
        return error;
    };
    let names = noun.get_arguments().filter(|arg| !arg.is_hide_set()).filter_map(clap::Arg::get_long);
    let flags: Vec<String> =
        names.filter(|name| name.ends_with("-port")).map(|name| format!("--{name}")).collect();
    error.remove(ContextKind::Usage);
    if noun.get_name() == "broker" {
        error.remove(ContextKind::SuggestedArg);
        error.insert(
            ContextKind::Suggested,
            ContextValue::StyledStrs(vec!["use '--set listenPort=PORT'".into()]),
        );
    } else {
        error.insert(ContextKind::SuggestedArg, ContextValue::Strings(flags));
    }
    error
}

/// Lets `--ephemeral` and `--data-dir` override each other's variable, which clap would report as a conflict.
fn with_flags_before_variables(program: Command, words: &[OsString]) -> Command {
    let Some(noun @ ("start" | "run")) = words.get(1).and_then(|word| word.to_str()) else { return program };
    let mut flags = words.iter().take_while(|word| *word != "--").map(|word| word.to_string_lossy());
    let overridden = flags.find_map(|flag| match flag.split('=').next() {
        Some("--ephemeral") => Some("data_dir"),
        Some("--data-dir") => Some("ephemeral"),
        _ => None,
    });
    let Some(id) = overridden else { return program };
    program.mut_subcommand(noun, |noun| {
        noun.mut_args(|arg| if arg.get_id() == id { arg.env(None) } else { arg })
    })
}

/// Parses this process's command line.
pub(super) fn process_matches() -> Result<ArgMatches, clap::Error> {
    matches(&std::env::args_os().collect::<Vec<_>>())
}

/// Returns one of the subcommands of [`Cli`] with all its flags, but without help.
fn single_command(name: &str) -> Option<Command> {
    let noun = match name {
        // The time to start matters most for these two, so they avoid `Cli::command()`, too.
        "start" => StartArgs::augment_args(Command::new("start")),
        "run" => RunArgs::augment_args(Command::new("run")),
        _ => std::mem::take(Cli::command().find_subcommand_mut(name)?),
    };
    Some(with_added_flags(with_common_flags(noun)))
}

/// Adds the flags that select a server to each command that talks to a running one, and hides the values of variables.
fn with_common_flags(command: Command) -> Command {
    let has = |id: &str| command.get_arguments().any(|arg| arg.get_id() == id);
    let selects_server = has("data_dir") && !has("ephemeral");
    let command =
        command.mut_args(|arg| if arg.get_env().is_some() { arg.hide_env_values(true) } else { arg });
    // These two benchmarks take a broker's address.
    if ["first", "catch-up"].contains(&command.get_name()) {
        return command.arg(AccessFlags::user_flag());
    }
    if selects_server { ServerFlags::add_to(command) } else { command.mut_subcommands(with_common_flags) }
}

/// Adds the flags that a command's exported struct has no field for.
fn with_added_flags(noun: Command) -> Command {
    match noun.get_name() {
        "replay" => noun.arg(record::admin_flag()),
        "doctor" => noun.args(doctor::flags()),
        "run" => security_flags::added(noun.arg(run::chaos_flag()), false),
        "start" | "broker" => security_flags::added(noun, false),
        "namesrv" => security_flags::added(noun, true),
        _ => noun,
    }
}

/// Ends the help of a command, and of each of its subcommands, with the examples that are about it.
fn with_examples(noun: Command) -> Command {
    let noun = examples::added(noun);
    let examples = noun.get_after_help().map_or_default(ToString::to_string);
    let name = noun.get_name().to_owned();
    noun.mut_subcommands(|verb| {
        let start = format!("  rmq-lite {name} {} ", verb.get_name());
        let own: Vec<&str> = examples.lines().filter(|line| format!("{line} ").starts_with(&start)).collect();
        if own.is_empty() || verb.get_after_help().is_some() {
            return verb;
        }
        verb.after_help(format!("Examples:\n{}", own.join("\n")))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Describes a command's flags, rules and subcommands, without the help that only the whole parser has.
    fn grammar(command: &Command) -> String {
        fn without_help(command: Command) -> Command {
            let command = command.about(None).long_about(None).after_help(None).display_order(0);
            command.mut_subcommands(without_help)
        }
        format!("{:#?}", without_help(command.clone()))
    }

    #[test]
    fn a_single_command_has_the_grammar_that_it_has_in_the_whole_parser() {
        let whole = command();
        for name in Cli::command().get_subcommands().map(Command::get_name) {
            let (single, expected) = (single_command(name).unwrap(), whole.find_subcommand(name).unwrap());
            let (single, expected) = (grammar(&single), grammar(expected));
            assert_eq!(single.lines().zip(expected.lines()).find(|(a, b)| a != b), None, "{name}");
            assert_eq!(single.len(), expected.len(), "{name}");
        }
    }

    #[test]
    fn port_suggests_the_port_flags() {
        let flags = "'--namesrv-port', '--broker-port'";
        for (noun, flag, tip) in
            [("start", "--port", flags), ("run", "--port=9877", flags), ("broker", "--port", "listenPort")]
        {
            let error = matches(&["rmq-lite", noun, flag].map(OsString::from)).unwrap_err().to_string();
            assert!(error.contains(tip) && !error.contains("--ports-file"), "{error}");
        }
    }

    #[test]
    fn results_errors_and_help_are_those_of_the_whole_parser() {
        for line in [
            "rmq-lite start --ephemeral --strict=5.3 --set a=b",
            "rmq-lite run --chaos -- make test",
            "rmq-lite topic list -n localhost:9876",
            "rmq-lite tls ca",
            "rmq-lite start --help",
            "rmq-lite start --ephemerl",
            "rmq-lite topic help create",
            "rmq-lite topic",
            "rmq-lite strat",
            "rmq-lite --version",
            "rmq-lite",
        ] {
            let words: Vec<OsString> = line.split(' ').map(Into::into).collect();
            let results = [matches(&words), command().try_get_matches_from(&words)];
            let [actual, expected] = results.map(|result| {
                result.map(|mut all| all.remove_subcommand()).map_err(|error| error.to_string())
            });
            assert_eq!(actual, expected, "{line}");
        }
    }
}
