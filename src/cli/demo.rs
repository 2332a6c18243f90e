//! `demo`: starts and stops the throw-away servers of the lessons and exercises in `rmq_lite_lessons`.
//!
//! The exit code of a lesson is 1 if a claim fails. That of an exercise is 0 once it is solved, and 1 if the learner leaves before.

use std::io::Write as _;
use std::net::{Ipv4Addr, TcpListener};
use std::path::PathBuf;
use std::process::ExitCode;
use std::rc::Rc;

use clap::FromArgMatches as _;
pub use rmq_lite_lessons::Language;
use rmq_lite_lessons::exercise::{self, Exercise, ExerciseArgs, Practice};
use rmq_lite_lessons::lesson::{self, Code, Ending, Programs, Session, Topology};

use super::args::StartArgs;
use super::start::Running;
use super::{exit_code, misused};
use crate::config::{self, Choices, Role, Settings};
use crate::os::Signals;
use crate::server::{Endpoints, ports};
use crate::server_file;
use crate::web::api::lesson::install;

mod host;
mod released;

use host::DemoServer;
pub use released::{DemoArgs, Lesson};

/// Name by which other commands find the server of a lesson.
const NAME: &str = "demo";

/// A package can include only files below its own folder, so the lessons get these from here.
const PROGRAMS: Programs = &[
    (Code::Java, include_str!("../../examples/lessons/Lessons.java")),
    (Code::Java, include_str!("../../examples/lessons/Pop.java")),
    (Code::Java, include_str!("../../examples/lessons/Types.java")),
    (Code::Go, include_str!("../../examples/lessons/lessons.go")),
    (Code::Go, include_str!("../../examples/lessons/pop.go")),
    (Code::Go, include_str!("../../examples/lessons/types.go")),
    (Code::Python, include_str!("../../examples/lessons/lessons.py")),
];

/// `rmq-lite demo [LESSON]` and `rmq-lite demo exercise [NUMBER]`
pub(super) fn run(matches: &clap::ArgMatches) -> ExitCode {
    let args = &match rmq_lite_lessons::DemoArgs::from_arg_matches(matches) {
        Ok(args) => args,
        Err(cause) => return misused(&cause),
    };
    match (&args.practice, args.lesson) {
        (Some(Practice::Exercise(args)), _) => run_exercise(args),
        (None, None) => exit_code(lesson::list(args).map(|()| ExitCode::SUCCESS)),
        (None, Some(lesson)) if args.bring.is_some() && !lesson.takes_own_clients() => {
            misused(&"this lesson cannot be run with your own client; remove `--bring`")
        }
        (None, Some(lesson)) => match lesson_settings(lesson, None) {
            Ok(settings) => super::runtime(&settings, None, |settings| serve_lesson(settings, lesson, args)),
            Err(cause) => misused(&cause),
        },
    }
}

/// Returns the settings of a lesson's server. It gets the ports of a `former` one if they are still free, so that the console's
/// page and copied commands keep working.
fn lesson_settings(lesson: lesson::Lesson, former: Option<&Endpoints>) -> anyhow::Result<Settings> {
    let port = |of: fn(&Endpoints) -> &Option<String>| {
        let port = former.and_then(|former| port_of(of(former).as_ref()?));
        port.filter(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok()).or(Some(0))
    };
    let topology = Topology::of(lesson);
    let slave = topology == Topology::MasterAndSlave;
    let choices = Choices {
        namesrv_port: port(|former| &former.namesrv),
        broker_port: Some(0),
        web_port: port(|former| &former.web),
        grpc_port: port(|former| &former.grpc),
        enable_proxy: true,
        raft: (topology == Topology::Raft).then_some(3),
        slave,
        slave_port: slave.then_some(0),
        name: Some(free_name(former)),
        ephemeral: true,
        log: Some("off".to_owned()),
        ..Choices::default()
    };
    Ok(Settings::resolve(Role::Everything, choices)?)
}

fn port_of(address: &str) -> Option<u16> {
    address.rsplit(':').next()?.parse().ok()
}

fn is_running(name: &str, running: &[PathBuf]) -> bool {
    config::data_dir(Some(name), None).is_ok_and(|dir| running.contains(&dir))
}

/// Returns a name that no running server has, so that the lesson's suggested commands cannot reach another server.
fn free_name(former: Option<&Endpoints>) -> String {
    let taken = server_file::all();
    let is_free = |name: &String| !is_running(name, &taken);
    let numbered = (2..=taken.len() + 1).map(|number| format!("{NAME}-{number}"));
    let mut names =
        former.map(|former| former.name.clone()).into_iter().chain([NAME.to_owned()]).chain(numbered);
    names.find(is_free).expect("there are more names than running servers")
}

/// Runs a lesson on a server, and on a new one whenever the reader goes back.
async fn serve_lesson(
    mut settings: Settings,
    lesson: lesson::Lesson,
    args: &rmq_lite_lessons::DemoArgs,
) -> ExitCode {
    let mut session = Session::new(lesson, args, PROGRAMS);
    install(session.driver());
    let mut signals = match Signals::new() {
        Ok(signals) => signals,
        Err(cause) => return misused(&cause),
    };
    // Keeps other servers from picking the former ports after they were found free.
    let mut reserved = Vec::new();
    loop {
        let server = match DemoServer::start(&settings, &mut signals).await {
            Ok(server) => Rc::new(server),
            Err(code) => return code,
        };
        reserved.clear();
        let code = tokio::select! {
            result = session.run(server.clone()) => match result {
                Ok(Ending::Restart) => None,
                result => Some(exit_code(result.map(|_| ExitCode::SUCCESS))),
            },
            // The convention of shells.
            signal = signals.next() => Some(ExitCode::from(128 + signal as u8)),
        };
        let running = Rc::into_inner(server).expect("only the future of the run shared it").running;
        let former = running.endpoints().clone();
        if let Some(code) = code {
            running.stop(&mut signals).await;
            return code;
        }
        stop_for_restart(running).await;
        for address in [&former.namesrv, &former.web, &former.grpc].into_iter().flatten() {
            reserved
                .extend(port_of(address).and_then(|port| ports::reserve((Ipv4Addr::LOCALHOST, port).into())));
        }
        settings = match lesson_settings(session.lesson(), Some(&former)) {
            Ok(settings) => settings,
            Err(cause) => return misused(&cause),
        };
    }
}

/// Stops a server and releases its store, which [`Running::stop`] leaves to the end of the process.
async fn stop_for_restart(running: Running) {
    running.server.stop().await;
}

fn run_exercise(args: &ExerciseArgs) -> ExitCode {
    let Some(exercise) = Exercise::of(args) else {
        return exit_code(exercise::list(args).map(|()| ExitCode::SUCCESS));
    };
    if let Some(dir) = &args.starter {
        return exit_code(exercise.write_starter(dir).map(|()| ExitCode::SUCCESS));
    }
    if is_running(exercise::NAME, &server_file::all()) {
        eprintln!(
            "rmq-lite: another exercise is running, and `--name {}` selects that one; quit both, then start this one again",
            exercise::NAME
        );
    }
    match exercise_settings(&exercise) {
        Ok((settings, _seed)) => super::runtime(&settings, None, async |settings| {
            exit_code(Box::pin(serve_exercise(&exercise, settings)).await)
        }),
        Err(cause) => misused(&cause),
    }
}

/// Returns the settings of an exercise's server, and the seed file that they name.
fn exercise_settings(exercise: &Exercise) -> anyhow::Result<(Settings, tempfile::NamedTempFile)> {
    let mut seed = tempfile::NamedTempFile::new()?;
    seed.write_all(exercise.seed()?.as_bytes())?;
    let flags = StartArgs {
        free_ports: true,
        ephemeral: true,
        name: Some(exercise::NAME.to_owned()),
        seed: Some(seed.path().to_owned()),
        log: Some("off".to_owned()),
        set: exercise::BROKER_KEYS.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
        ..StartArgs::default()
    };
    // Variables could put the seed into the user's own store, or require credentials that the exercise's clients lack.
    let choices = Choices { environment: Vec::new(), ..flags.choices() };
    Ok((Settings::resolve(Role::Everything, choices)?, seed))
}

async fn serve_exercise(exercise: &Exercise, settings: Settings) -> anyhow::Result<ExitCode> {
    let mut signals = Signals::new()?;
    let server = match DemoServer::start(&settings, &mut signals).await {
        Ok(server) => server,
        Err(code) => return Ok(code),
    };
    let is_solved = tokio::select! {
        is_solved = exercise.run(&server) => is_solved,
        _ = signals.next() => Ok(false),
    };
    server.running.stop(&mut signals).await;
    Ok(if is_solved? { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
