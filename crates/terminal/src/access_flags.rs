//! The flags with which a command signs in to a server and connects by TLS: `--user`, `--tls`, `--tls-ca`, `--tls-cert`, `--tls-key`.

use std::fmt;
use std::path::PathBuf;

use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};

/// The heading of these flags in `--help`.
pub const HEADING: &str = "Credentials and TLS";

/// The flags that were given on the command line. Debug output hides them.
#[derive(Clone, Default)]
pub struct AccessFlags {
    /// `--user`
    pub user: Option<String>,
    /// `--tls`
    pub tls: bool,
    /// `--tls-ca`
    pub ca: Option<PathBuf>,
    /// `--tls-cert`
    pub certificate: Option<PathBuf>,
    /// `--tls-key`
    pub key: Option<PathBuf>,
}

impl fmt::Debug for AccessFlags {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AccessFlags").finish_non_exhaustive()
    }
}

impl AccessFlags {
    /// Describes `--user`.
    pub fn user_flag() -> Arg {
        Arg::new("client_user").long("user").value_name("NAME:SECRET").help_heading(HEADING).help(
            "Sign requests as this user; SECRET may be env:VARIABLE or file:PATH. A server on this machine needs none \
             [env: RMQ_LITE_USER]",
        )
    }

    /// Gives a command and its subcommands these flags.
    pub(crate) fn add_to(command: Command) -> Command {
        let file = |id, long| Arg::new(id).long(long).value_name("FILE").value_parser(value_parser!(PathBuf));
        let flags = [
            Self::user_flag(),
            Arg::new("client_tls")
                .long("tls")
                .action(ArgAction::SetTrue)
                .help("Connect with TLS; without --tls-ca, any certificate is trusted [env: RMQ_LITE_TLS]"),
            file("client_tls_ca", "tls-ca").help(
                "Connect with TLS, and verify the server with this CA certificate [env: RMQ_LITE_TLS_CA]",
            ),
            file("client_tls_cert", "tls-cert").help(
                "Connect with TLS, and present this client certificate [env: RMQ_LITE_TLS_CLIENT_CERT]",
            ),
            file("client_tls_key", "tls-key")
                .help("Private key of the client certificate [env: RMQ_LITE_TLS_CLIENT_KEY]"),
        ];
        // After the flags that select the server.
        let place =
            |(flag, order): (Arg, usize)| flag.help_heading(HEADING).display_order(order).global(true);
        command.args(flags.into_iter().zip(10..).map(place))
    }

    pub(crate) fn from_matches(matches: &ArgMatches) -> Self {
        let file = |id| matches.try_get_one::<PathBuf>(id).ok().flatten().cloned();
        Self {
            user: matches.try_get_one::<String>("client_user").ok().flatten().cloned(),
            tls: matches!(matches.try_get_one::<bool>("client_tls"), Ok(Some(true))),
            ca: file("client_tls_ca"),
            certificate: file("client_tls_cert"),
            key: file("client_tls_key"),
        }
    }
}
