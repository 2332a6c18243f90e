//! `rmq-lite tls ca`: prints the CA with which clients can verify a server that was given no certificate.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context as _, bail};
use clap::Command;
use rmq_lite_terminal::{ServerFlags, print_line};
use rmq_lite_tls::authority::{self, Authority};

use super::target::Target;
use crate::{config, server_file};

pub(super) const NAME: &str = "tls";

/// Describes the command. It is not a variant of [`super::Command`], which is exported.
pub(super) fn command() -> Command {
    let ca = Command::new("ca").about("Print the CA that signs the server's certificate, in PEM format").long_about(
        "Print the CA that signs the server's certificate, in PEM format.\n\n\
         The server must be on this machine, but need not be running. Each data directory has its own CA, which is created on \
         first use and signs the certificate unless the server has --tls-cert.",
    );
    ServerFlags::add_to(Command::new(NAME))
        .about("Print the CA with which clients verify a server")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(ca)
        .after_help("Examples:\n  rmq-lite tls ca > ca.pem")
}

pub(super) async fn ca(flags: ServerFlags) -> anyhow::Result<ExitCode> {
    let data_dir = data_dir(flags).await?;
    if let Some(certificate) = authority::configured_certificate(&data_dir) {
        bail!(
            "the server was started with the certificate {certificate}, which its own CA did not sign; give clients the CA that \
             issued that certificate, or start the server without it"
        );
    }
    let is_new = !data_dir.exists();
    let authority = Authority::open_or_create(&data_dir)?;
    if is_new {
        eprintln!(
            "rmq-lite: no server has used {} yet; one that starts there will have this CA",
            data_dir.display()
        );
    }
    for line in authority.pem().lines() {
        print_line(line)?;
    }
    Ok(ExitCode::SUCCESS)
}

async fn data_dir(flags: ServerFlags) -> anyhow::Result<PathBuf> {
    let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    let has_address = flags.namesrv.is_some() || flags.web.is_some();
    let (name, directory) = match (&flags.name, &flags.data_dir) {
        (None, None) => (variable("RMQ_LITE_NAME"), variable("RMQ_LITE_DATA_DIR").map(PathBuf::from)),
        (name, directory) => (name.clone(), directory.clone()),
    };
    let is_named = name.is_some() || directory.is_some();
    if has_address || (!is_named && variable("RMQ_LITE_WEB").or_else(|| variable("NAMESRV_ADDR")).is_some()) {
        let elsewhere = "the server is not on this machine; run `rmq-lite tls ca` where it runs";
        let target = Target::new(flags);
        target.sign_in()?;
        return target.find(|server| Ok(server.file.context(elsewhere)?.endpoints.data_dir)).await;
    }
    // A running server may keep its data elsewhere than in the directory of its name.
    let directory = config::data_dir(name.as_deref(), directory.as_deref())?;
    Ok(server_file::find(&directory).map_or(directory, |server| server.endpoints.data_dir))
}
