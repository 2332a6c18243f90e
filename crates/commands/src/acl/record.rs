//! `acl record`: its flags, a recording on a running server, and the output. The executable runs the command.

use std::ffi::OsString;
use std::fs::File;
use std::ops::ControlFlow;
use std::path::PathBuf;

use anyhow::Context as _;
use clap::{Args, ValueEnum};
use rmq_lite_acl::User;
use rmq_lite_acl::audit::Recorded;
use rmq_lite_acl::least_privilege::LeastPrivileges;
use rmq_lite_acl::recording::RecordedNeeds;
use rmq_lite_acl::user::UserType;
use rmq_lite_client::http;
use serde::Deserialize;
use tokio::sync::oneshot;

use crate::Pending;
use crate::admin::warn;

/// The flags of `acl record`.
#[derive(Clone, Debug, Args)]
pub struct RecordArgs {
    /// What to print [default: the ACL file, with the mqadmin commands as comments]
    #[arg(long, value_name = "FORMAT")]
    format: Option<Format>,
    /// Write the result to this file. Without it, the command's output goes to standard error
    #[arg(long, short, value_name = "FILE")]
    output: Option<PathBuf>,
    /// The user for requests without credentials; other users are named by their access keys
    #[arg(long = "as", value_name = "NAME", default_value = "app")]
    unsigned: String,
    /// Use a temporary server, as `run` does, even if one is running. Test libraries then record on all their servers
    #[arg(long, requires = "command", conflicts_with_all = ["namesrv", "web", "name", "data_dir"])]
    pub temporary: bool,
    /// The command and its arguments; without one, record until Ctrl-C
    #[arg(last = true, value_name = "CMD")]
    pub command: Vec<OsString>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Format {
    Yaml,
    Mqadmin,
}

impl RecordArgs {
    /// Finds mistakes before a long test run. An existing output file keeps its content for now.
    pub fn check(&self) -> anyhow::Result<()> {
        User::new(&*self.unsigned, None, UserType::Normal).check().context("invalid value for --as")?;
        if let Some(path) = &self.output {
            let file = File::options().append(true).create(true).open(path);
            file.with_context(|| format!("cannot write {}", path.display()))?;
        }
        Ok(())
    }

    /// Says whether the result goes to standard output.
    pub fn prints_result(&self) -> bool {
        self.output.is_none()
    }

    /// Writes the least privileges. `gaps` are further reasons why they may not be enough.
    pub fn write(&self, recorded: &Recorded, gaps: &[&str]) -> anyhow::Result<()> {
        let mut least = LeastPrivileges::of(recorded, &self.unsigned);
        least.gaps.extend(gaps.iter().map(ToString::to_string));
        if recorded.users.is_empty() {
            least.gaps.push(
                "no client sent a request to the recorded server; tests that start their own servers need `--temporary`"
                    .to_owned(),
            );
        }
        let text = match self.format {
            None => least.yaml_with_commands(),
            Some(Format::Yaml) => least.yaml(),
            Some(Format::Mqadmin) => least.mqadmin(),
        };
        if let Some(path) = &self.output {
            std::fs::write(path, text).with_context(|| format!("cannot write {}", path.display()))?;
            warn(&format!("wrote the least privileges to {}", path.display()));
        } else {
            print!("{text}");
        }
        for gap in &least.gaps {
            warn(&format!("the recording may be incomplete: {gap}"));
        }
        Ok(())
    }
}

/// A recording on a running server. It ends when this is dropped.
pub struct Recording<'a> {
    web: &'a str,
    id: String,
    stream: Pending<'a, ()>,
}

impl<'a> Recording<'a> {
    /// Resolves when the server records.
    pub fn start(web: &'a str) -> Pending<'a, Self> {
        #[derive(Deserialize)]
        struct Started {
            id: String,
        }
        Box::pin(async move {
            let (sender, started) = oneshot::channel();
            let mut sender = Some(sender);
            let mut stream: Pending<'_, ()> =
                Box::pin(http::lines(web, "/api/v1/acl/recordings/stream", move |line| {
                    if let Some(sender) = sender.take() {
                        let _ = sender.send(serde_json::from_str::<Started>(line)?.id);
                    }
                    Ok(ControlFlow::Continue(()))
                }));
            tokio::select! {
                biased;
                ended = &mut stream => Err(ended.err().unwrap_or_else(|| http::Error::Closed.into())),
                id = started => Ok(Self { web, id: id?, stream }),
            }
        })
    }

    /// Resolves when the server has ended the recording. Await it at most once to its end.
    pub async fn lost(&mut self) {
        let _ = (&mut self.stream).await;
    }

    /// Returns what has been recorded.
    pub fn finish(self) -> Pending<'a, Recorded> {
        Box::pin(async move {
            let path = format!("/api/v1/acl/recordings/{}", self.id);
            let needs = http::get::<RecordedNeeds>(self.web, &path).await;
            // The recording lasts as long as the stream.
            drop(self.stream);
            Ok(needs.context("the recording is lost; the server must keep running until the end")?.into())
        })
    }
}
