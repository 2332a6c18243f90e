//! The flags that select a running server: `-n`, `--web`, `--name` and `--data-dir`.
//!
//! The structs of the commands' arguments are a released interface, and each has only some of these flags. So they are added to
//! the [`Command`], and read from its matches.

use std::path::PathBuf;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command, value_parser};

use crate::access_flags::AccessFlags;

/// The heading of these flags in `--help`.
pub const HEADING: &str = "Server selection";
/// The IDs of `-n` in our commands, in `console` and in `mqadmin`.
const NAMESRV_IDS: [&str; 3] = ["namesrv", "namesrv_addr", "namesrvAddr"];

/// The flags that were given on the command line; environment variables do not count.
#[derive(Clone, Debug, Default)]
pub struct ServerFlags {
    /// `-n`
    pub namesrv: Option<String>,
    /// `--web`
    pub web: Option<String>,
    /// `--name`
    pub name: Option<String>,
    /// `--data-dir`
    pub data_dir: Option<PathBuf>,
    /// `--user` and the TLS flags.
    pub access: AccessFlags,
}

impl ServerFlags {
    /// Gives a command and its subcommands all four flags and the [`AccessFlags`], with the same help everywhere.
    pub fn add_to(mut command: Command) -> Command {
        let has = |command: &Command, id: &str| command.get_arguments().any(|arg| arg.get_id() == id);
        let namesrv_id = NAMESRV_IDS.into_iter().find(|id| has(&command, id)).unwrap_or(NAMESRV_IDS[0]);
        let flags = [
            (
                Arg::new(namesrv_id).short('n').long("namesrv"),
                "HOST[:PORT]",
                "NameServer address; separate several with `;`. The default port is 9876 [env: NAMESRV_ADDR]",
            ),
            (Arg::new("web").long("web"), "URL", "URL of the server's console [env: RMQ_LITE_WEB]"),
            (
                Arg::new("name").long("name"),
                "NAME",
                "Name of a server on this machine [env: RMQ_LITE_NAME] [default: default]",
            ),
            (
                Arg::new("data_dir").long("data-dir").value_parser(value_parser!(PathBuf)),
                "DIR",
                "Data directory of a server on this machine [env: RMQ_LITE_DATA_DIR]",
            ),
        ];
        for (order, (flag, value_name, help)) in flags.into_iter().enumerate() {
            let id = flag.get_id().clone();
            if !has(&command, id.as_str()) {
                command = command.arg(flag);
            }
            command = command.mut_arg(id, |arg| {
                let arg = arg.value_name(value_name).help(help).long_help(None).hide_env(true);
                arg.help_heading(HEADING).display_order(order).global(true)
            });
        }
        AccessFlags::add_to(command)
    }

    /// Reads the flags of the innermost subcommand.
    pub fn from_matches(mut matches: &ArgMatches) -> Self {
        fn given<T: Clone + Send + Sync + 'static>(matches: &ArgMatches, id: &str) -> Option<T> {
            let value = matches.try_get_one::<T>(id).ok()??;
            (matches.value_source(id) == Some(ValueSource::CommandLine)).then(|| value.clone())
        }
        while let Some((_, inner)) = matches.subcommand() {
            matches = inner;
        }
        Self {
            namesrv: NAMESRV_IDS.into_iter().find_map(|id| given(matches, id)),
            web: given(matches, "web"),
            name: given(matches, "name"),
            data_dir: given(matches, "data_dir"),
            access: AccessFlags::from_matches(matches),
        }
    }
}
