//! Every command finds its server the same way, and its error names the next step when it finds none.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::Stdio;

use serde_json::Value;

use crate::cli::{Home, Started};
use crate::environment::{kill_exec, with_slashes};
use crate::help::command_paths;

/// Each command that talks to a running server, with arguments, and text that shows that it has reached the server of
/// [`marked_server`]. `stop` has its own test.
const COMMANDS: [(&str, &str); 24] = [
    ("ready", "{namesrv}"),
    ("status", "{broker}"),
    ("env", "{grpc}"),
    ("clock", "advanced by 7h"),
    ("compact marked", "is not a compacted topic"),
    ("replication", "slave "),
    ("raft", "no matching rmq-lite Raft group"),
    ("console --port 0", "{namesrv}"),
    ("topic list", "marked"),
    ("group list", "readers"),
    ("offset list", "readers"),
    ("message list marked", "marker"),
    ("client list", "no client is connected"),
    ("cluster show DefaultCluster", "{broker}"),
    ("broker list", "{broker}"),
    ("send read-only x", "is not writable"),
    ("tail marked", "marker"),
    ("consume marked -g readers --peek --from earliest", "marker"),
    ("dlq show readers", "readers"),
    ("doctor", "unread"),
    ("export --topic marked", "marker"),
    ("acl record", "running server at {web}"),
    ("replay empty.jsonl", ""),
    ("mqadmin topicList", "marked"),
];
/// The same for commands that are checked apart from the table.
const OTHERS: [&str; 4] = ["stop", "record", "bench", "tls"];
/// Commands that start a server or need none.
const WITHOUT_SERVER: [&str; 7] = ["start", "namesrv", "run", "demo", "store", "completions", "man"];

/// Starts a server named "marked" whose state differs from that of a new one.
fn marked_server(home: &Home) -> Started {
    let server = home.start(&["--name", "marked", "--slave", "--log", "off"]);
    home.says(
        "export RMQ_LITE_NAME=marked; rmq-lite send marked marker && rmq-lite consume marked -g readers && \
         rmq-lite send unread x && rmq-lite topic create read-only --writable false && rmq-lite clock advance 7h",
    );
    server
}

/// Returns a command's first line if it does not end by itself, and else all its output.
fn output(home: &Home, line: &str) -> String {
    let mut child = home.shell(&format!("{line} 2>&1")).stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    let is_endless = line.contains(" console ") || line.contains(" record ");
    let lines: Vec<_> = lines.take(if is_endless { 1 } else { usize::MAX }).collect();
    kill_exec(&mut child);
    lines.join("\n")
}

/// Runs every command with a variable before it or flags after it.
fn assert_all_reach(home: &Home, server: &Started, variable: &str, flags: &str) {
    std::fs::write(home.path("empty.jsonl"), "").unwrap();
    let others = [
        ("record r.jsonl", "recording to"),
        ("bench consumer -t marked --group bench --messages 1 --json", "\"errors\":0"),
    ];
    for (command, mark) in COMMANDS.into_iter().chain(others) {
        let fill = |mark: String, name: &str| mark.replace(&format!("{{{name}}}"), server.text(name));
        let mark = ["namesrv", "broker", "grpc", "web"].into_iter().fold(mark.to_owned(), fill);
        let line = format!("exec env {variable} rmq-lite {command} {flags}");
        let output = output(home, &line);
        let is_lost =
            ["is not running", "error: unexpected", "hint:", "ignoring"].iter().any(|it| output.contains(it));
        assert!(output.contains(&mark) && !is_lost, "{line}: {output}");
    }
}

#[test]
fn every_command_has_the_same_flags() {
    let program = rmq_lite::cli::command();
    for command in program.get_subcommands().map(clap::Command::get_name) {
        let is_in_table = COMMANDS.iter().any(|(line, _)| line.split(' ').next() == Some(command));
        assert!(is_in_table || OTHERS.contains(&command) || WITHOUT_SERVER.contains(&command), "{command}");
    }
    // These start a broker, or connect to the one that --broker names.
    let exempt =
        ["rmq-lite", "rmq-lite broker", "rmq-lite bench", "rmq-lite bench first", "rmq-lite bench catch-up"];
    let mut built = program.clone();
    built.build();
    for path in command_paths(&program).into_iter().filter(|path| !exempt.contains(&path.as_str())) {
        let names: Vec<_> = path.split(' ').skip(1).collect();
        if WITHOUT_SERVER.contains(&names[0]) {
            continue;
        }
        let command = names.iter().fold(&built, |command, name| command.find_subcommand(name).unwrap());
        let has = |long| command.get_arguments().any(|arg| arg.get_long() == Some(long));
        let has_n = command.get_arguments().any(|arg| arg.get_short() == Some('n'));
        assert!(has_n && has("web") && has("name") && has("data-dir"), "{path}");
    }
}

#[test]
fn flags_and_variables_select_a_local_server() {
    let home = Home::new();
    let (server, default) = (marked_server(&home), home.start(&["--log", "off"]));
    let directory = with_slashes(server.text("data_dir"));
    for (flag, variable, value) in [
        ("-n", "NAMESRV_ADDR", server.text("namesrv")),
        ("--web", "RMQ_LITE_WEB", server.text("web")),
        ("--name", "RMQ_LITE_NAME", "marked"),
        ("--data-dir", "RMQ_LITE_DATA_DIR", &directory),
    ] {
        // A flag wins over the variables.
        let others = format!("RMQ_LITE_NAME=default NAMESRV_ADDR={}", default.text("namesrv"));
        assert_all_reach(&home, &server, &others, &format!("{flag} {value}"));
        assert_all_reach(&home, &server, &format!("{variable}={value}"), "");
    }
    home.says(&format!("rmq-lite stop -n {}", server.text("namesrv").replace("127.0.0.1", "localhost")));
    assert!(home.refuses("rmq-lite status --name marked").contains("is not running"));

    // The variables of a server that has stopped do not hide the default server.
    let stale = format!("RMQ_LITE_WEB={}", default.text("grpc"));
    let output = output(&home, &format!("exec env {stale} rmq-lite env"));
    assert!(output.contains("ignoring RMQ_LITE_WEB") && output.contains(default.text("namesrv")), "{output}");
}

/// Another home has no server file of it, as if it ran in a container.
#[test]
fn addresses_select_a_server_elsewhere() {
    let (its_home, home) = (Home::new(), Home::new());
    let server = marked_server(&its_home);
    for flags in [format!("-n {}", server.text("namesrv")), format!("--web {}", server.text("web"))] {
        assert_all_reach(&home, &server, "", &flags);
        let status: Value =
            serde_json::from_str(&home.says(&format!("rmq-lite status --json {flags}"))).unwrap();
        assert_eq!((&status["pid"], &status["web"]), (&Value::Null, &server.said["web"]));
        assert!(home.refuses(&format!("rmq-lite stop {flags}")).contains("stop it where it runs"));
    }
    its_home.says("rmq-lite replication stop master --name marked");
    home.says(&format!("rmq-lite replication start master -n {}", server.text("namesrv")));
}

#[test]
fn a_mistaken_port_is_named() {
    let (its_home, other_home) = (Home::new(), Home::new());
    let server = its_home.start(&["--log", "off"]);
    for (home, is_local) in [(&its_home, true), (&other_home, false)] {
        for (key, port) in [("broker", "broker"), ("web", "console"), ("grpc", "gRPC")] {
            let address = server.text(key).trim_start_matches("http://");
            for command in ["topic list", "status", "doctor", "mqadmin topicList", "console --port 0"] {
                let error = home.refuses(&format!("rmq-lite {command} -n {address}"));
                let expected = format!("{address} is the {port} port, not the NameServer port");
                assert!(error.contains(&expected), "{command}: {error}");
                assert!(!is_local || error.contains(&format!("`-n {}`", server.text("namesrv"))), "{error}");
            }
        }
        if is_local {
            // No request was sent, so the doctor has no wrong port to report.
            home.says("rmq-lite doctor");
        }
    }
    let error = its_home.refuses(&format!("rmq-lite clock --web {}", server.text("namesrv")));
    assert!(error.contains("is the NameServer port, not the console port"), "{error}");
}

#[test]
fn without_a_server_the_error_names_the_start_command() {
    let home = Home::new();
    // Bound, so that no other program gets the port, but not listening.
    let reserved = tokio::net::TcpSocket::new_v4().unwrap();
    reserved.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let closed = reserved.local_addr().unwrap();
    let commands =
        COMMANDS.map(|(command, _)| command).into_iter().chain(["stop", "record r", "bench consumer"]);
    for command in commands {
        let error = home.refuses(&format!("rmq-lite {command} --name absent"));
        assert!(error.contains("`rmq-lite start --name absent`"), "{command}: {error}");
        // The console waits for its cluster. Other systems let a connection to such a port time out.
        if cfg!(target_os = "linux") && !command.starts_with("console") {
            for flag in ["-n", "--web"] {
                let error = home.refuses(&format!("rmq-lite {command} {flag} {closed}"));
                assert_eq!(error.matches("`rmq-lite start`").count(), 1, "{command} {flag}: {error}");
            }
        }
    }
    assert!(home.refuses("rmq-lite status").contains("start it with `rmq-lite start`"));
}

#[test]
#[cfg_attr(target_os = "macos", ignore = "macOS has only one loopback address")]
fn a_host_alone_means_port_9876() {
    let (its_home, home) = (Home::new(), Home::new());
    let host = format!("127.{}.{}.2", fastrand::u8(1..), fastrand::u8(..));
    let _server = its_home.start(&["--bind", &host, "--namesrv-port", "9876"]);
    assert_eq!(home.says(&format!("rmq-lite ready -n {host}")), format!("ready: NameServer {host}:9876\n"));
    home.says(&format!("rmq-lite topic list -n {host} && NAMESRV_ADDR={host} rmq-lite mqadmin topicList"));
    assert!(home.says(&format!("rmq-lite broker -p -n {host}")).contains("9876\n"));
}

#[test]
fn a_storage_flag_overrides_the_variable_of_its_opposite() {
    let home = Home::new();
    let directory = home.path("kept");
    let directory = directory.to_str().unwrap();
    for (variable, value, flags, is_kept) in [
        ("RMQ_LITE_DATA_DIR", directory, &["--ephemeral"][..], false),
        ("RMQ_LITE_EPHEMERAL", "true", &["--data-dir", directory], true),
    ] {
        let mut start =
            home.called(Path::new(env!("CARGO_BIN_EXE_rmq-lite")), &["start", "--json", "--free-ports"]);
        start.args(flags).env(variable, value);
        assert_eq!(Started::of(start).terminate().0, Some(0));
        assert_eq!(home.path("kept").exists(), is_kept, "{variable}");
    }
}
