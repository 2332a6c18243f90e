//! Every `--help` ends with examples, and each example is run by a shell as it stands there, but for hosts, ports and paths.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;
use std::sync::Arc;

use rmq_lite::cli::mqadmin;
use rmq_lite::remoting::client::{Client, Nothing};
use rmq_lite::remoting::routes::Lane;
use rmq_lite::remoting::{Answer, Call, Routes};
use rmq_lite::wire::code::request;
use rmq_lite::wire::command::Reply;
use rmq_lite::wire::fields::NoHeader;

use crate::cli::{Home, Started};
use crate::environment::{kill_exec, set_home, with_slashes};
use crate::kit::{LIMIT, request};

/// What the examples take to be there.
const SEED: &str = r#"
{"kind":"group","config":{"groupName":"billing"}}
{"kind":"group","config":{"groupName":"audit"}}
{"kind":"offset","topic":"orders","group":"billing","queueId":0,"offset":0}
{"kind":"message","topic":"orders","text":"x","properties":[["KEYS","order-1"],["UNIQ_KEY","7F00000100002A139A5576C3A0A80001"]]}
"#;
const FILES: &str = r#"
mkdir -p .config/fish/completions conf/2m-2s-sync
echo listenPort=0 | tee broker.conf conf/2m-2s-sync/broker-a.properties bodies.txt
echo '[{"topicName":"listed"}]' > topics.json
echo '[{"groupName":"listed"}]' > groups.json
touch bug.jsonl
"#;
/// Examples that go on until they are stopped, with what they print once they work.
const ENDLESS: [(&str, &str); 9] = [
    ("rmq-lite start", "is ready"),
    ("rmq-lite namesrv", "is ready"),
    ("rmq-lite broker -", "is ready"),
    ("rmq-lite console", "http://"),
    ("rmq-lite record", "Ctrl-C"),
    ("rmq-lite tail -f", "orders"),
    ("rmq-lite tail orders -f", "orders"),
    ("rmq-lite mqadmin clusterRT", "broker-a"),
    ("rmq-lite demo", " "),
];

/// Returns the examples of a command and, unless it is to be `alone`, of all below it.
fn examples(command: &clap::Command, alone: bool) -> Vec<String> {
    let help = format!("\n{}", command.get_after_help().map_or_default(ToString::to_string));
    let (_, own) = help.rsplit_once("\nExample").unwrap_or_else(|| panic!("{command} has no example"));
    let mut all: Vec<_> =
        own.lines().skip(1).map(|line| line.trim().split("  ").next().unwrap().to_owned()).collect();
    assert!(!all.is_empty(), "{command} has no example");
    for example in command.get_subcommands().filter(|_| !alone).flat_map(|below| examples(below, false)) {
        if !all.contains(&example) {
            all.push(example);
        }
    }
    all
}

/// Puts what there is here in the place of an example's hosts, ports, paths and other programs.
fn here(example: &str, server: &Started) -> String {
    // macOS has only one loopback address.
    let own_address = if cfg!(target_os = "macos") {
        "127.0.0.1".to_owned()
    } else {
        format!("127.{}.{}.1", fastrand::u8(1..), fastrand::u8(..))
    };
    let places = [
        ("ns1:9876", server.text("namesrv")),
        ("ns2:9876", server.text("namesrv")),
        ("127.0.0.1:9876", server.text("namesrv")),
        ("127.0.0.1:10911", server.text("broker")),
        ("127.0.0.1:10921", server.text("broker")),
        ("0.0.0.0", "127.0.0.1"),
        ("brokerIP1=192.168.0.7", "brokerIP1=127.0.0.1 --set listenPort=0"),
        ("--port 9876", "--port 0"),
        ("127.0.0.1:40914", "127.0.0.1:1"),
        ("127.0.0.1:20911", &format!("{own_address}:20911")),
        ("--broker-port 20911", &format!("--broker-port 20911 --bind {own_address}")),
        ("rmq-lite console", "rmq-lite console --port 0"),
        ("--server-pid 4711", &format!("--server-pid {}", server.said["pid"])),
        ("/var/lib/rocketmq/store", &with_slashes(server.text("data_dir"))),
        ("/srv/", ""),
        ("mvn test", "rmq-lite topic list"),
        ("./integration-tests.sh --fast", "rmq-lite topic list"),
        (" | jq .body", ""),
    ];
    places.iter().fold(example.to_owned(), |line, (there, here)| line.replace(there, here))
}

/// Runs the examples of one command in order, at a server of their own.
async fn run(name: &str, examples: &[String]) {
    let home = if name == "raft" { Home::in_memory() } else { Home::new() };
    let message = |topic| {
        format!(
            r#"{{"kind":"message","topic":"{topic}","queueId":0,"text":"x","properties":[["RETRY_TOPIC","orders"]]}}"#
        ) + "\n"
    };
    let letters =
        r#"{"kind":"topic","config":{"topicName":"%DLQ%orders-group","readQueueNums":1,"writeQueueNums":1}}"#;
    let messages = ["orders", "%DLQ%orders-group", "%DLQ%billing"].map(message).concat().repeat(4);
    std::fs::write(home.path("seed"), format!("{SEED}{letters}\n{messages}")).unwrap();
    home.says(FILES);
    let further: &[&str] = match name {
        "replication" | "bench" => &["--slave"],
        "raft" => &["--raft", "3"],
        "mqadmin" => &[
            "--seed",
            "seed",
            "--user",
            "root:secret",
            "--set",
            "authenticationWhitelist=34",
            "--set",
            "authorizationWhitelist=34",
        ],
        _ => &["--seed", "seed"],
    };
    let server = home.start(&[&["--set", "brokerName=broker-a", "--log", "off"], further].concat());
    if name == "compact" {
        home.says("rmq-lite mqadmin updateTopic -c DefaultCluster -t prices -a +cleanup.policy=COMPACTION");
    }
    let (clock, life) = (rmq_lite::clock::Clock::new(), rmq_lite::lifecycle::Lifecycle::new());
    let state = |_: &Arc<Nothing>, _: Call<NoHeader>| Answer::Ok(Reply::success().body("{}"));
    let routes = Arc::new(Routes::new().on(request::GET_CONSUMER_RUNNING_INFO, Lane::Client, state));
    let client = Client::connect_serving(server.text("broker"), routes, Arc::new(Nothing), &clock, &life);
    let client = client.await.unwrap();
    let member = r#"{"clientID":"192.168.0.7@4711","producerDataSet":[{"groupName":"shop"}],
        "consumerDataSet":[{"groupName":"billing","consumeType":"CONSUME_ACTIVELY","subscriptionDataSet":[{"topic":"orders","subString":"*"}]}]}"#;
    client.call(request(request::HEART_BEAT, &[]).with_body(member), LIMIT).await.unwrap();
    if name == "store" {
        home.says("rmq-lite stop");
    }
    if name == "mqadmin" {
        home.says("rmq-lite mqadmin updateTopic -c DefaultCluster -t sessions -a +message.type=LITE");
        home.says("rmq-lite mqadmin updateSubGroup -c DefaultCluster -g gateway --attributes +lite.bind.topic=sessions");
        let id = "7F00000100002A139A5576C3A0A80001";
        home.says(&format!(
            r"echo SubAfter,r,{id},1,true | tr , '\001' | rmq-lite send RMQ_SYS_TRACE_TOPIC - --key {id}"
        ));
    }
    for example in examples {
        let line = here(example, &server);
        let Some((_, sign)) = ENDLESS.iter().find(|(start, _)| line.starts_with(start)) else {
            home.says(&line);
            continue;
        };
        let mut shell = home.shell(&format!("exec {line} 2>&1"));
        // A further server has data and ports of its own.
        let other = tempfile::tempdir().unwrap();
        if *sign == "is ready" {
            set_home(&mut shell, other.path())
                .env("RMQ_LITE_FREE_PORTS", "true")
                .env("RMQ_LITE_BIND", "127.0.0.1");
        }
        let mut child = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut said = Vec::new();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
        let works = lines.inspect(|line| said.push(line.clone())).any(|line| line.contains(sign));
        kill_exec(&mut child);
        let is_refusal = |line: &String| line.starts_with("error:") || line.starts_with("rmq-lite: ");
        assert!(works && !said.last().is_some_and(is_refusal), "{line}: {said:#?}");
    }
}

/// The program's own commands.
#[tokio::test(flavor = "multi_thread")]
async fn examples_work() {
    let program = rmq_lite::cli::command();
    run("", &examples(&program, true)).await;
    for command in program.get_subcommands() {
        run(command.get_name(), &examples(command, false)).await;
    }
}

/// Those of `mqadmin`.
#[tokio::test(flavor = "multi_thread")]
async fn examples_of_mqadmin_work() {
    let lines: Vec<_> =
        examples(&mqadmin::command(), false).iter().map(|line| format!("rmq-lite {line}")).collect();
    run("mqadmin", &lines).await;
}

/// A command of Apache's that is not built in names one of ours that exists, or a reason; bad input gets a sentence.
#[test]
fn mqadmin_says_what_to_do() {
    let home = Home::new();
    for (name, ours) in mqadmin::elsewhere::INSTEAD {
        assert!(home.refuses(&format!("rmq-lite mqadmin {name} -x y")).contains(ours));
        rmq_lite::cli::command().try_get_matches_from(ours.split(' ')).unwrap();
    }
    let _server = home.start(&[]);
    home.says("rmq-lite mqadmin UPDATETOPIC -c DefaultCluster -t orders; echo '{' > bad.json");
    for (words, said) in [
        ("updateAclConfig -a a", "because it manages ACL 1.0"),
        ("topicLst", "topicList"),
        ("updateTopic -t orders", "--clusterName"),
        ("updateTopic -c DefaultClustr -t orders", "did you mean \"DefaultCluster\"?"),
        ("updateTopic -c DefaultCluster -t orders -r many", "invalid value 'many'"),
        ("updateTopicList -c DefaultCluster -f bad.json", "bad.json is not a JSON array"),
        ("topicStatus -t ordres", "topic \"ordres\" does not exist; did you mean \"orders\"?"),
        ("getConsumerConfig -g nobody", "consumer group \"nobody\" does not exist"),
        ("resetOffsetByTime -g g -t orders -s yesterday", "expected `now`, milliseconds"),
        ("queryMsgById -t orders -i 7F00000100002A9F0000000000000000", "message \"7F"),
        ("queryMsgById -t orders -i 1 -s true", "Not supported"),
        ("printMsgByQueue -t orders -a nowhere -i 0", "no such queue"),
        ("allocateMQ -t orders -i a,a", "each consumer only once"),
        ("checkMsgSendRT -t orders -s 5000000", "1..=4194304"),
        ("clusterRT -a 0", "invalid value '0'"),
        ("sendMsgStatus -b nowhere", "topic \"nowhere\" does not exist"),
        ("consumerStatus -g nobody -i c", "cannot get the state of consumer \"c\""),
        ("queryMsgTraceById -i 1", "no trace found"),
        ("exportMetadata -b 127.0.0.1:1", "-b needs -t"),
        ("exportConfigs -c DefaultCluster -f bad.json", "cannot write bad.json/configs.json"),
        ("topicList -n 127.0.0.1:1", "no NameServer is reachable"),
    ] {
        let told = home.refuses(&format!("rmq-lite mqadmin {words}"));
        assert!(with_slashes(&told).contains(said), "{words}: {told}");
    }
}

/// Returns the words that name each command, the program itself included.
pub fn command_paths(command: &clap::Command) -> Vec<String> {
    let below = command.get_subcommands().flat_map(command_paths);
    let below = below.map(|path| format!("{} {path}", command.get_name()));
    std::iter::once(command.get_name().to_owned()).chain(below).collect()
}

#[test]
fn every_command_is_in_one_group() {
    let help = Home::new().says("rmq-lite --help");
    let groups: Vec<_> = help.split("\n\n").filter(|part| part.contains(" commands:\n")).collect();
    assert!(groups.len() >= 5 && !help.contains("Commands:"), "{help}");
    let lines = groups.iter().flat_map(|group| group.lines().skip(1));
    let mut listed: Vec<_> = lines.map(|line| line.trim().split_once("  ").unwrap().0).collect();
    let program = rmq_lite::cli::command();
    let mut all: Vec<_> =
        program.get_subcommands().map(clap::Command::get_name).chain(["mqadmin", "help"]).collect();
    listed.sort_unstable();
    all.sort_unstable();
    assert_eq!(listed, all);
}

/// Returns a script that prints the help of every command.
fn every_help() -> String {
    let of_mqadmin = command_paths(&mqadmin::command()).into_iter().map(|path| format!("rmq-lite {path}"));
    let paths = command_paths(&rmq_lite::cli::command()).into_iter().chain(of_mqadmin);
    paths.map(|path| format!("{path} --help")).collect::<Vec<_>>().join(" && ")
}

fn assert_fits(help: &str, columns: usize) {
    let wide: Vec<_> = help.lines().filter(|line| line.trim_end().chars().count() > columns).collect();
    assert!(wide.is_empty() && help.lines().count() > 1_000, "wider than {columns}: {wide:#?}");
}

#[test]
fn help_fits_100_columns_in_a_pipe() {
    assert_fits(&Home::new().says(&every_help()), 100);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs `script` of util-linux")]
fn help_fits_the_terminal() {
    let home = Home::new();
    std::fs::write(home.path("help.sh"), every_help()).unwrap();
    let help = home.says("NO_COLOR=1 script -qec 'stty cols 64 rows 24; sh help.sh' /dev/null < /dev/null");
    assert_fits(&help, 64);
    // A wrapped example can still be pasted.
    let example = "  # two hours ago\n  rmq-lite offset reset billing --topic orders --to 2h --yes\n  \
                   rmq-lite offset reset billing --topic orders --to \\\n    2027-01-01T08:00:00Z --yes\n";
    assert!(help.replace('\r', "").contains(example), "{help}");
}

/// The man pages have the same examples and variables.
#[test]
fn man_pages() {
    assert!(Home::new().says("rmq-lite man pages && cat pages/rmq-lite-topic-create.1").contains("invoices"));
    assert!(
        Home::new().says("rmq-lite man pages && cat pages/rmq-lite-start.1").contains("RMQ_LITE_WEB_PORT")
    );
}

#[test]
fn mqproxy_has_its_own_help() {
    let help =
        rmq_lite::cli::Invocation::parse_from(["mqproxy", "--help"].map(Into::into)).unwrap_err().to_string();
    assert!(help.starts_with("Start a proxy") && help.contains("-pm local"), "{help}");
}
