//! The flags for access control, TLS and strict mode of the commands that start a server.
//!
//! Their argument structs are exported and cannot get new fields. So each flag stands for an environment variable, and the
//! server reads only those.

use std::sync::OnceLock;

use clap::{Arg, ArgAction, ArgMatches, Command};
use rmq_lite_acl::settings::{FILE_VARIABLE, PROXIES_VARIABLE, USERS_VARIABLE};
use rmq_lite_tls::settings as tls;

use crate::config::strict::{self, ApacheVersion};

const HEADING: &str = "Security";

struct Flag {
    long: &'static str,
    value_name: &'static str,
    variable: &'static str,
    /// Whether it may be repeated; the variable then has one value a line.
    repeats: bool,
    /// Whether a NameServer alone has it.
    for_name_server: bool,
    help: &'static str,
}

const FLAGS: &[Flag] = &[
    Flag {
        long: "user",
        value_name: "NAME:SECRET",
        variable: USERS_VARIABLE,
        repeats: true,
        for_name_server: false,
        help: "Turn on access control and add a user; can be repeated. The first one is a Super user, unless --acl defines it. \
               SECRET may be env:VARIABLE or file:PATH",
    },
    Flag {
        long: "acl",
        value_name: "FILE",
        variable: FILE_VARIABLE,
        repeats: false,
        for_name_server: false,
        help: "Turn on access control with the users and policies in this YAML file, and reload it when it changes",
    },
    Flag {
        long: "trusted-proxy",
        value_name: "CIDR",
        variable: PROXIES_VARIABLE,
        repeats: true,
        for_name_server: false,
        help: "Apply policies to the client address in a PROXY protocol header from these addresses; can be repeated",
    },
    Flag {
        long: "tls",
        value_name: "MODE",
        variable: tls::MODE_VARIABLE,
        repeats: false,
        for_name_server: true,
        help: "Accept only plaintext (disabled), plaintext and TLS (permissive, the default), or only TLS (enforcing)",
    },
    Flag {
        long: "tls-cert",
        value_name: "FILE",
        variable: tls::CERTIFICATE_VARIABLE,
        repeats: false,
        for_name_server: true,
        help: "Serve this PEM certificate chain on all ports, and reload it when it changes. By default the CA that \
               `rmq-lite tls ca` prints signs a certificate",
    },
    Flag {
        long: "tls-key",
        value_name: "FILE",
        variable: tls::KEY_VARIABLE,
        repeats: false,
        for_name_server: true,
        help: "The PEM key of --tls-cert: PKCS#8 (also encrypted), PKCS#1 or SEC1. By default it is in the same file",
    },
    Flag {
        long: "tls-key-password",
        value_name: "SECRET",
        variable: tls::PASSWORD_VARIABLE,
        repeats: false,
        for_name_server: true,
        help: "The password of an encrypted key. SECRET may be env:VARIABLE or file:PATH",
    },
    Flag {
        long: "tls-client-ca",
        value_name: "FILE",
        variable: tls::CLIENT_CA_VARIABLE,
        repeats: false,
        for_name_server: true,
        help: "Require TLS clients to present a certificate from a CA in this PEM file",
    },
    Flag {
        long: "tls-san",
        value_name: "HOST",
        variable: tls::NAMES_VARIABLE,
        repeats: true,
        for_name_server: true,
        help: "Add a host name or IP address to the generated certificate; can be repeated",
    },
];

static GIVEN: OnceLock<Vec<(String, String)>> = OnceLock::new();

/// Adds the flags to a command that starts a server.
pub(super) fn added(command: Command, is_name_server: bool) -> Command {
    let arg = |flag: &Flag| {
        let action = if flag.repeats { ArgAction::Append } else { ArgAction::Set };
        let arg = Arg::new(flag.variable).long(flag.long).value_name(flag.value_name).action(action);
        arg.env(flag.variable).hide_env_values(true).help(flag.help).help_heading(HEADING)
    };
    let command = command.args((!is_name_server).then(strict_flag));
    command.args(FLAGS.iter().filter(|flag| flag.for_name_server || !is_name_server).map(arg))
}

fn strict_flag() -> Arg {
    let check = |text: &str| {
        ApacheVersion::parse(text).map(|_| text.to_owned()).map_err(|allowed| format!("expected {allowed}"))
    };
    let flag = Arg::new(strict::VARIABLE).long("strict").value_name("VERSION").value_parser(check);
    let flag = flag.num_args(0..=1).require_equals(true).default_missing_value("true");
    flag.env(strict::VARIABLE).hide_env_values(true).help(
        "Turn off all conveniences and behave as Apache RocketMQ 5.5, or with `--strict=5.3` as 5.3, does with the same \
         configuration",
    )
}

/// Remembers the flags of this process's command line.
pub(super) fn remember(matches: &ArgMatches) {
    let mut levels = vec![matches];
    while let Some((_, inner)) = levels[levels.len() - 1].subcommand() {
        levels.push(inner);
    }
    let given = |variable: &str| {
        let values = levels.iter().find_map(|matches| matches.try_get_many::<String>(variable).ok()?)?;
        Some((variable.to_owned(), values.map(String::as_str).collect::<Vec<_>>().join("\n")))
    };
    let java_options = |name: &str| Some((name.to_owned(), std::env::var(name).ok()?));
    let java_options = tls::JAVA_VARIABLES.into_iter().filter_map(java_options);
    let variables = FLAGS.iter().map(|flag| flag.variable).chain([strict::VARIABLE]);
    let _ = GIVEN.set(variables.filter_map(given).chain(java_options).collect());
}

/// Returns the given flags as variables, and the variables with options for the JVM.
pub(super) fn variables() -> &'static [(String, String)] {
    GIVEN.get().map_or(&[], Vec::as_slice)
}
