//! Every way to write the same messages gives the same result, at every place that takes messages.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::Stdio;

use serde_json::{Value, json};
use tokio::io::AsyncBufReadExt as _;

use super::{example, get, post, post_as, post_to, stored, utf16};
use crate::cli::Home;
use crate::kit::present;
use crate::web::rig;

const LINES: &str = r#"{"topic": "T", "body": "book", "tag": "1.10", "keys": ["007"]}
{"topic": "T", "body": "{\"price\":1.10,\"名\":[true,null,\"\ud83d\ude00\"]}", "properties": {"n": "5"}}
"#;
const YAML: &str = "# test data
messages:
  - topic: T
    body: book  # not base64
    tag: 1.10
    key: 007
  - topic: T
    body:
      price: 1.10
      名: [true, ~, 😀]
    properties: {n: 5}
";
const PRETTY: &str = r#"// test data
[
	{
		"topic": "T", /* the topic */
		"body": "book",
		"tag": 1.10,
		"keys": 007,
	},
	# an object as the body
	{"topic": "T", "tag": null, "body": {"price": 1.10, "名": [true, null, "😀"]}, "properties": {"n": 5}},
]
"#;
const ANCHORS: &str = "x-defaults: &defaults {topic: T, body: book}
messages:
- {<<: *defaults, tags: ['1.10'], keys: [007]}
- <<: *defaults
  body: |-
    {\"price\":1.10,\"名\":[true,null,\"😀\"]}
  properties: [[n, 5]]
";
const SINGLE_QUOTES: &str = "{'topic': 'T', 'text': 'book', 'tag': '1.10', 'keys': '007'}

{topic: T, body: {price: 1.10, 名: [True, null, 😀]}, properties: {n: 5}}
";
const DOCUMENTS: &str = "---
topic: T
body: Ym9vaw==
bodyEncoding: base64
tag: 1.10
keys: 007
---
topic: T
body: {price: 1.10, 名: [true, null, 😀]}
properties:
  n: 5
---
";

/// Each form, also as Windows saves it.
fn forms(topic_of: impl Fn(usize) -> String) -> Vec<Vec<u8>> {
    let wrapped = format!("{{\"messages\": [{}]}}", LINES.replacen('\n', ",", 1));
    let mut forms = Vec::new();
    for text in [LINES, YAML, PRETTY, ANCHORS, SINGLE_QUOTES, DOCUMENTS, &wrapped] {
        let encodings: [fn(&str) -> Vec<u8>; 3] =
            [|text| text.into(), |text| format!("\u{FEFF}{}", text.replace('\n', "\r\n")).into(), utf16];
        for encode in encodings {
            let topic = topic_of(forms.len());
            let text =
                ["\"topic\": \"", "'topic': '", "topic: "].iter().fold(text.to_owned(), |text, name| {
                    text.replace(&format!("{name}T"), &format!("{name}{topic}"))
                });
            forms.push(encode(&text));
        }
    }
    forms
}

fn assert_as_typed(messages: &[Value], form: usize) {
    let essence = |it: &Value| json!([it["body"], it["tag"], it["keys"], it["properties"]["n"]]);
    let wanted = json!([
        ["book", "1.10", ["007"], null],
        ["{\"price\":1.10,\"名\":[true,null,\"😀\"]}", null, [], "5"]
    ]);
    assert_eq!(messages.iter().map(essence).collect::<Value>(), wanted, "form {form}");
}

#[tokio::test]
async fn http_and_seeds_take_every_form() {
    let rig = rig().await;
    for path in ["/messages", "/seed"] {
        for (number, form) in forms(|number| format!("t{number}")).iter().enumerate() {
            post(&rig, path, form).await;
            assert_as_typed(&stored(&rig, &format!("t{number}"), 2).await, number);
        }
    }
    rig.server.stop().await;
}

#[test]
fn send_takes_every_form_and_what_tail_prints() {
    let home = Home::new();
    let server = home.start(&["--ephemeral"]);
    let namesrv = server.text("namesrv");
    let tail = |topic: &str| -> Vec<Value> {
        let lines = home.says(&format!("rmq-lite tail {topic} --last 100 --json -n {namesrv}"));
        lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    };
    for topic in ["T", "copies"] {
        home.says(&format!("rmq-lite topic create {topic} --queues 1 -n {namesrv}"));
    }
    let forms = forms(|_| "T".to_owned());
    for form in &forms {
        std::fs::write(home.path("input"), form).unwrap();
        home.says(&format!("rmq-lite send T --json-lines -n {namesrv} < input"));
    }
    home.says(&format!(
        "rmq-lite tail T --last 100 --json -n {namesrv} | rmq-lite send copies --json-lines -n {namesrv}"
    ));
    let (originals, copies) = (tail("T"), tail("copies"));
    assert_eq!((originals.len(), copies.len()), (2 * forms.len(), 2 * forms.len()));
    for (number, both) in originals.chunks(2).chain(copies.chunks(2)).enumerate() {
        assert_as_typed(both, number);
    }
    assert_ne!(originals[0]["id"], copies[0]["id"]);

    std::fs::write(home.path("input"), "# first\n{\"body\": \"x\"}\n\n{\n\"bdy\": \"y\"\n}\n").unwrap();
    let refused = home.refuses(&format!("rmq-lite send T --json-lines -n {namesrv} < input"));
    assert!(refused.contains("line 5: unknown field `bdy` in a message; did you mean `body`?"), "{refused}");

    // An object is sent while the pipe is still open, and flags fill in what it leaves out.
    let mut send = home.shell(&format!("rmq-lite send T --json-lines --tag usual -n {namesrv}"));
    let mut send = send.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let (mut input, mut output) =
        (send.stdin.take().unwrap(), BufReader::new(send.stdout.take().unwrap()).lines());
    for object in ["{\"body\": 1}\n", "{\n  \"body\": 2,\n  \"tag\": \"own\"\n}\n"] {
        input.write_all(object.as_bytes()).unwrap();
        assert!(output.next().unwrap().unwrap().contains(" to topic \"T\""));
    }
    drop(input);
    assert!(send.wait().unwrap().success());
    let tags: Vec<Value> = tail("T").iter().rev().take(2).map(|message| message["tag"].clone()).collect();
    assert_eq!(tags, ["own", "usual"]);
}

#[tokio::test]
async fn the_console_of_a_cluster_takes_the_same_forms() {
    let rig = rig().await;
    let mut console = tokio::process::Command::new(env!("CARGO_BIN_EXE_rmq-lite"));
    console.args(["console", "--port", "0", "-n", rig.server.endpoints().namesrv.as_ref().unwrap()]);
    let mut console = console.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let mut output = tokio::io::BufReader::new(console.stdout.take().unwrap()).lines();
    let line = output.next_line().await.unwrap().unwrap();
    let address = line.trim().split_once("http://").unwrap().1;
    let (status, response) = post_to(address, "/messages", "application/yaml", &utf16(YAML)).await;
    assert_eq!(status, 200, "{response}");
    assert_as_typed(&stored(&rig, "T", 2).await, 0);
    let (status, problem) = post_to(address, "/messages", "application/yaml", b"topic: T\nbdy: x").await;
    assert_eq!((status, &problem["line"]), (400, &json!(2)));
    rig.server.stop().await;
}

#[tokio::test]
async fn listed_messages_are_valid_input() {
    let rig = rig().await;
    let binary =
        json!({"topic": "T", "body": "/w==", "body_encoding": "base64", "message_group": "g", "key": "k"});
    post(&rig, "/messages", binary.to_string()).await;
    let original = stored(&rig, "T", 1).await.remove(0);
    let page = get(&rig, "/messages?topic=T").await.to_string();
    for (path, count) in [("/messages", 2), ("/seed", 1)] {
        post(&rig, path, &page).await;
        let copy = stored(&rig, "T", count).await.pop().unwrap();
        for field in ["/body", "/body_encoding", "/keys", "/queue_id", "/properties/__SHARDINGKEY"] {
            assert_eq!(copy.pointer(field).unwrap(), original.pointer(field).unwrap(), "{path} {field}");
        }
        assert_ne!(copy["id"], original["id"]);
    }
    let mut printed = original.clone();
    printed["groups"] = json!([{"group": "billing", "state": "consumed"}]);
    post(&rig, "/seed", printed.to_string()).await;
    assert_eq!(present(&stored(&rig, "T", 1).await[0], "body"), &original["body"]);
    rig.server.stop().await;
}

#[tokio::test]
async fn content_types_that_no_form_can_send_are_accepted() {
    let rig = rig().await;
    let fault = "name: f\nthen: {lose: yes}";
    for (path, body) in [("/messages", example("messages")), ("/faults", fault), ("/seed", YAML)] {
        for (content_type, status) in [
            ("application/jsonl", 200),
            ("application/x-ndjson", 200),
            ("Application/YAML; charset=utf-8", 200),
            ("text/plain", 415),
            ("text/plain; application/yaml", 415),
            ("application/x-www-form-urlencoded", 415),
            ("multipart/form-data", 415),
            ("", 415),
        ] {
            let response = post_as(&rig, path, content_type, body.as_bytes()).await;
            assert_eq!(response.0, status, "{path} {content_type}: {}", response.1);
        }
    }
    assert_eq!(post_as(&rig, "/reset", "application/yaml", b"{}").await.0, 415);
    rig.server.stop().await;
}

#[test]
fn run_reads_seed_and_fault_files_in_yaml() {
    let home = Home::new();
    std::fs::write(home.path("seed.yaml"), utf16(example("seed"))).unwrap();
    std::fs::write(home.path("faults.yaml"), utf16(example("faults"))).unwrap();
    let run = "rmq-lite run --seed seed.yaml --fault faults.yaml --";
    let said = home.says(&format!("{run} sh -c 'rmq-lite tail orders; ! rmq-lite send orders x 2>&1'"));
    assert!(said.contains("[paid] 007") && said.contains("busy"), "{said}");

    std::fs::write(home.path("faults.yaml"), example("faults").replace("times", "tims")).unwrap();
    let refused = home.refuses(&format!("{run} true"));
    assert!(refused.contains("line 3: unknown field `tims` in `when`; did you mean `times`?"), "{refused}");
}
