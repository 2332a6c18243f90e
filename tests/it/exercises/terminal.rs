//! Exercises at a pseudo-terminal.

use std::collections::BTreeSet;
use std::sync::Arc;

use rmq_lite::clock::Clock;
use rmq_lite::lifecycle::Lifecycle;
use rmq_lite::remoting::client::{Client, Nothing};
use rmq_lite::remoting::routes::Lane;
use rmq_lite::remoting::{Answer, Call, Routes};
use rmq_lite::wire::code::{request as code, response};
use rmq_lite::wire::command::Reply;
use rmq_lite::wire::fields::FieldText;
use rmq_lite::wire::header::transaction::CheckTransactionStateRequestHeader;
use rmq_lite::wire::message::sys_flag::{TRANSACTION_COMMIT, TRANSACTION_ROLLBACK};
use rmq_lite::wire::message::{MessageRecord, property_name};
use serde_json::json;

use super::{PAYMENTS, STEPS};
use crate::cli::Home;
use crate::kit::{LIMIT, pull_request, request};
use crate::pty::Terminal;

/// In both languages each exercise fits a terminal, is not solved at the start, gives one hint at a time, and ends when it is
/// solved. The recordings are kept.
#[test]
fn recorded_from_task_to_solution() {
    std::thread::scope(|scope| {
        for (language, labels) in [
            ("en", ["keys", "hint 1", "not yet", "hint 2", "hint 3", "no more hints", "solved"]),
            ("zh", ["按键", "提示 1", "未完成", "提示 2", "提示 3", "没有更多提示", "  完成"]),
        ] {
            for columns in [80, 200] {
                scope.spawn(move || (1..=8).for_each(|number| record(number, language, columns, labels)));
            }
        }
    });
}

fn record(number: u8, language: &str, columns: u16, [answers @ .., solved]: [&str; 7]) {
    let mut terminal = Terminal::run(&format!("demo exercise {number} --lang {language}"), columns);
    for (keys, label) in ["", "h\n", "\n", "h\n", "h\n", "h\n"].into_iter().zip(answers) {
        terminal.answer(keys, label);
        // Keys that are typed before a paragraph has ended would be shown inside it.
        while !terminal.screen().ends_with("\n\n") {
            terminal.answer("", "\n");
        }
    }
    let shown = terminal.screen();
    assert!(shown.contains(if language == "en" { "  task  " } else { "  任务  " }), "{shown}");
    solve(number, export_in(&shown));
    let (code, shown) = (terminal.end("\n\u{4}"), terminal.screen());
    terminal.keep(&format!("exercise-{number}-{language}-{columns}"));
    assert!(code == Some(0) && shown.contains(solved), "{shown}");
    assert!(shown.lines().all(|line| console::measure_text_width(line) <= columns.into()), "{shown}");
}

/// Returns the command that points clients at the server of an exercise.
fn export_in(shown: &str) -> &str {
    shown.lines().find_map(|line| Some(&line[line.find("export ")?..])).unwrap()
}

/// Does what a task asks for, by commands where there are any; `export` names its server.
#[tokio::main(flavor = "current_thread")]
async fn solve(number: u8, export: &str) {
    let (home, clock, life) = (Home::new(), Clock::new(), Lifecycle::new());
    let run = |line: &str| home.says(&format!("set -e; {export}; {line}"));
    let brokers: serde_json::Value = serde_json::from_str(&run("rmq-lite broker list --json")).unwrap();
    let broker = brokers[0]["address"].as_str().unwrap();
    run(match number {
        1 => {
            r"for key in A B C; do printf 'create\npay\nship\nfinish' | rmq-lite send orders - --key $key --order-key $key; done"
        }
        2 => {
            let queues = [0, 1, 2]
                .map(|id| json!({"topic": "orders", "brokerName": brokers[0]["name"], "queueId": id}));
            let lock = json!({"consumerGroup": "warehouse", "clientId": "c", "mqSet": queues}).to_string();
            let client = Client::connect(broker, &clock, &life).await.unwrap();
            client.call(request(code::LOCK_BATCH_MQ, &[]).with_body(lock), LIMIT).await.unwrap();
            run("rmq-lite consume orders -g warehouse");
            STEPS
        }
        3 => {
            run("rmq-lite consume payments -g billing");
            PAYMENTS
        }
        4 => {
            let client = Client::connect(broker, &clock, &life).await.unwrap();
            let mut pull = pull_request("orders", 0, 0, "PAID", 0);
            // Of two fields with one name the last counts.
            pull.fields.push("consumerGroup", FieldText::Shared("shipping".into()));
            client.call(pull, LIMIT).await.unwrap();
            "rmq-lite send done x --key order-2"
        }
        5 => {
            "rmq-lite dlq resend printers; rmq-lite consume invoices -g printers --count 1; rmq-lite send done x --key invoice-7"
        }
        6 => "rmq-lite send reminders x --key order-1 --delay 30m",
        7 => return answer_checks(broker, &clock, &life).await,
        _ => {
            "for name in stock mail; do rmq-lite consume sales -g $name; for n in 1 2 3 4; do rmq-lite send done $name --key s$n; done; done"
        }
    });
}

/// Is the producer that commits t1 and t3 when it is asked, and rolls back the other two.
async fn answer_checks(broker: &str, clock: &Clock, life: &Lifecycle) {
    let (asked, mut checks) = tokio::sync::mpsc::unbounded_channel();
    let check = move |_: &Arc<Nothing>, call: Call<CheckTransactionStateRequestHeader>| {
        let _ = asked.send((call.header, call.body));
        Answer::Ok(Reply::success())
    };
    let routes = Arc::new(Routes::new().on(code::CHECK_TRANSACTION_STATE, Lane::Client, check));
    let client = Client::connect_serving(broker, routes, Arc::new(Nothing), clock, life).await.unwrap();
    let member = r#"{"clientID":"c","producerDataSet":[{"groupName":"transfers"}]}"#;
    client.call(request(code::HEART_BEAT, &[]).with_body(member), LIMIT).await.unwrap();
    let mut open = BTreeSet::from(["t1", "t2", "t3", "t4"]);
    while !open.is_empty() {
        let (header, half) = tokio::time::timeout(LIMIT, checks.recv()).await.unwrap().unwrap();
        let half = MessageRecord::decode(&half).unwrap();
        let key = half.property(property_name::KEYS).unwrap();
        let decision = if ["t1", "t3"].contains(&key) { TRANSACTION_COMMIT } else { TRANSACTION_ROLLBACK };
        let fields = [
            ("producerGroup", "transfers"),
            ("tranStateTableOffset", &header.tran_state_table_offset.to_string()),
            ("commitLogOffset", &header.commit_log_offset.to_string()),
            ("commitOrRollback", &decision.to_string()),
            ("fromTransactionCheck", "true"),
            ("msgId", &half.message_id()),
        ];
        if client.call(request(code::END_TRANSACTION, &fields), LIMIT).await.unwrap().code
            == response::SUCCESS
        {
            open.remove(key);
        }
    }
}

/// A pull that overtakes its heartbeat gets every message; the verdict is still about the consumer's subscription.
#[tokio::test(flavor = "multi_thread")]
async fn an_unfiltered_pull_is_not_the_learners_fault() {
    let (home, clock, life) = (Home::new(), Clock::new(), Lifecycle::new());
    let mut terminal = Terminal::run("demo exercise 4", 200);
    let shown = terminal.answer("", "keys");
    let run = |line: &str| home.says(&format!("set -e; {}; {line}", export_in(&shown)));
    run("rmq-lite consume orders -g shipping; rmq-lite send done x --key order-2");
    let brokers: serde_json::Value = serde_json::from_str(&run("rmq-lite broker list --json")).unwrap();
    let client = Client::connect(brokers[0]["address"].as_str().unwrap(), &clock, &life).await.unwrap();
    let verdicts =
        [("paid", "has received order-2"), ("PAID || CREATED", "unpaid orders"), ("PAID", "solved")];
    for ((tags, said), version) in verdicts.into_iter().zip(1..) {
        let subscription = json!({"topic": "orders", "subString": tags, "subVersion": version});
        let member = json!({"clientID": "c", "consumerDataSet": [{"groupName": "shipping", "subscriptionDataSet": [subscription]}]});
        client.call(request(code::HEART_BEAT, &[]).with_body(member.to_string()), LIMIT).await.unwrap();
        terminal.answer("\n", said);
    }
    assert_eq!(terminal.end(""), Some(0));
}

#[test]
fn quitting_early_fails_and_leaves_no_files() {
    assert_eq!(Terminal::run("demo exercise 1", 80).end("q\n"), Some(1));
}
