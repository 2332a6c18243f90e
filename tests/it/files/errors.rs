//! Errors name the line, the field and the fix, and limits hold.

use super::{get, post, post_as, refusal, stored, utf16};
use crate::web::{self, rig};

fn assert_plain(detail: &str) {
    for internal in
        ["struct", "u64", "i32", "i64", "usize", "variant", "sequence", "deserialize", "EOF", "while pars"]
    {
        assert!(!detail.contains(internal), "{detail}");
    }
}

#[tokio::test]
async fn mistakes_in_messages() {
    let rig = rig().await;
    let yaml = |field: &str| format!("- {{topic: T, body: first}}\n- topic: T\n  body: x\n{field}\n");
    let json = |line: &str| {
        format!(
            "{{\"topic\": \"T\", \"body\": \"first\"}}\r\n\r\n// next\r\n{line}\r\n{{\"topic\": \"T\", \"body\": 1}}"
        )
    };
    for (text, wanted) in [
        (yaml("  tagg: a"), "unknown field `tagg` in a message; did you mean `tag`?"),
        (yaml("  colour: a"), "use one of `topic`, `body`"),
        (yaml("  topic: U"), "`topic` is already given on line 2"),
        (yaml("  delay: 5"), "`delay` is \"5\"; expected a unit, as in 5s or 5ms"),
        (yaml("  deliver_at: 2030-01-01"), "a timestamp with a time zone"),
        (yaml("  tag: [a, b]"), "`tag` is a list; expected a single string"),
        (yaml("  keys: {a: b}"), "`keys` is an object"),
        (yaml("  properties: a=b"), "`properties` is \"a=b\"; expected an object"),
        (yaml("  properties: {region:eu}"), "`region:eu` has no value; write a colon and a space"),
        (yaml("  properties: {a: b, region=eu}"), "`region=eu` has no value"),
        (yaml("- {topic: T, body: {id:1}}"), "`id:1` has no value"),
        (
            "- topic: T\n  tag: '#1 #2'\n  key: 订单 #3\n  body: 订单 #42 paid\n".to_owned(),
            "YAML cuts off the value of `body` at the #",
        ),
        (yaml("  transaction: comit"), "did you mean `commit`?"),
        (yaml("  queue_id: one"), "`queue_id` is \"one\"; expected an integer"),
        (yaml("\ttag: a"), "indent with plain spaces"),
        (yaml("  tag: a: b"), "in quotes"),
        (yaml("  tag: *paid"), "in quotes"),
        (yaml("  tag: !paid"), "in quotes"),
        (yaml("  tag: \"a"), "close the quote"),
        (yaml("  tag: \0"), "NUL byte"),
        (json(r#"{"topic": "a b", "body": "x"}"#), "`topic` is \"a b\""),
        (json(r#"{"topic": "T"}"#), "missing field `body`"),
        (json(r#"{"topic": "T", "body": "x""#), "add the missing }"),
        (json(r#"{"topic": "T" "body": "x"}"#), "expected a comma"),
        (json(r#"{"topic": T}"#), "double quotes"),
        (json(r#"{"topic": “T”}"#), "straight double quotes"),
        (json(r#"{"topic": "C:\dir"}"#), "write a backslash as"),
        (json(r#"{"topic": "T", "body": "?", "body_encoding": "base64"}"#), "omit `body_encoding`"),
        (json(r#"{"topic": "T", "body": "x", "properties": {"TAGS": "a"}}"#), "use the field `tag`"),
        (json(r#"{"topic": "T", "body": "x", "queue_id": 4}"#), "has 4 queues"),
        (json(r#"{"mesages": [{}]}"#), "did you mean `messages`?"),
    ] {
        for path in ["/messages", "/seed"] {
            let detail = refusal(&rig, path, &text).await;
            assert!(detail.contains("line 4: ") && detail.contains(wanted), "{path} {text}: {detail}");
            assert_plain(&detail);
        }
    }
    for path in ["/messages", "/seed", "/faults", "/await"] {
        let detail = refusal(&rig, path, b"{\n\"topic\": \"\xB6\xA9\xB5\xA5\"}").await;
        assert!(detail.contains("line 2: the text is not UTF-8; save it as UTF-8"), "{path}: {detail}");
    }
    assert_eq!(web::get(&rig.server, "/api/v1/topics/T").await.0, 404, "nothing was sent");
    rig.server.stop().await;
}

#[tokio::test]
async fn mistakes_in_other_requests() {
    let rig = rig().await;
    for (path, text, wanted) in [
        (
            "/seed",
            "topics:\n- name: T\n  queus: 2",
            "line 3: unknown field `queus` in a topic; did you mean `queues`?",
        ),
        (
            "/seed",
            "topics:\n- name: T\n  queues: 0",
            "line 3: `queues` is \"0\"; expected an integer from 1 to",
        ),
        (
            "/seed",
            "\n{\"kind\": \"mesage\"}",
            "line 2: unknown value `mesage` for `kind`; did you mean `message`?",
        ),
        ("/seed", r#"{"kind": "clock", "aheadMs": "2h"}"#, "`aheadMs` is \"2h\"; expected an integer"),
        ("/seed", r#"{"kind": "topic", "config": {"topicName": "T", "perm": "rw"}}"#, "`perm` is \"rw\""),
        ("/seed", r#"{"topic": "T", "text": "x", "half": 1}"#, "`half` is 1; expected true or false"),
        ("/seed", "topic,body\nT,x\n", "line 1: expected a message"),
        ("/faults", "name: f\nthen: lose", "line 2: expected `then`, found \"lose\""),
        ("/await", r#"{"topic": "T", "timeout": 5}"#, "line 1: `timeout` is 5; expected a string"),
        (
            "/await",
            "{\"topic\": \"T\",\n\"count\": -1}",
            "line 2: `count` is -1; expected an integer, 0 or more",
        ),
        ("/snapshot", r#"{"nme": "T"}"#, "unknown field `nme`; did you mean `name`?"),
        (
            "/await",
            "{\"topic\": \"T\",\n\"tag\": 42\n}",
            "line 2: `tag` is 42; expected a string in double quotes",
        ),
        ("/faults", "name: f\nat: {topic: 'orders '}\nthen: {lose: true}", "line 2: `topic` is \"orders \""),
        (
            "/seed",
            "```yaml\ntopics: [T]\n```",
            "line 1: invalid YAML at ````yaml`: remove the Markdown fence",
        ),
        ("/seed", "topic：T\nbody: x", "line 1: invalid YAML at `topic：T`: write an ASCII colon"),
        ("/await", r#"{"topic": ["T"]}"#, "`topic` is a list"),
        ("/await", r#"{"topic": "T",}"#, "remove the comma"),
        ("/await", r#"{"topic": "T"#, "unexpected end of input"),
        ("/await", "", "the request body is empty"),
        ("/snapshot", "7", "expected an object"),
        ("/snapshot", "[]", "expected an object"),
        ("/snapshot", "{}", "missing field `name`"),
        ("/reset", r#"{"keep": "topics"}"#, "`keep` is \"topics\"; expected a list"),
    ] {
        let detail = refusal(&rig, path, text).await;
        assert!(detail.contains(wanted), "{path} {text}: {detail}");
        assert_plain(&detail);
    }
    for (path, wanted) in [
        ("/messages?max=ten", "`max` must be an integer"),
        ("/messages?newest=1", "`newest` must be true or false"),
        ("/messages?tpic=T", "did you mean `topic`?"),
        ("/topics/%FF", "`topic` in the path is not valid"),
    ] {
        let (status, problem) = web::get(&rig.server, &format!("/api/v1{path}")).await;
        assert!(status == 400 && problem.contains(wanted), "{path}: {problem}");
        assert_plain(&problem);
    }
    post(&rig, "/snapshot", utf16(r#"{"name": "快照"}"#)).await;
    post(&rig, "/restore", "\u{FEFF}{\"name\": \"快照\"}").await;
    assert_eq!(post_as(&rig, "/messages", "application/json", &vec![b' '; 65_537]).await.0, 413);
    rig.server.stop().await;
}

#[tokio::test]
async fn listed_faults_are_valid_input() {
    let rig = rig().await;
    let fault =
        post(&rig, "/faults", "name: 1\nat: {topic: 007}\nwhen: {times: '2'}\nthen: {delay: 1s}").await;
    assert_eq!((&fault["at"]["topic"], &fault["when"]["times"]), (&"007".into(), &2.into()));
    assert_eq!(post(&rig, "/faults", get(&rig, "/faults").await.to_string()).await, fault);
    rig.server.stop().await;
}

#[tokio::test]
async fn nesting_aliases_and_width_are_bounded() {
    let rig = rig().await;
    let levels = (1..30).map(|level| format!("x-{level}: &a{level} [*a{0}, *a{0}]\n", level - 1));
    let doubling = format!("x-0: &a0 [x]\n{}", levels.collect::<Vec<_>>().concat());
    let levels = (1..70).map(|level| format!("x-{level}: &a{level} [*a{}]\n", level - 1));
    let line = format!("{{x-a: &a [{}], x-b: [{}]}}\n", "1,".repeat(100), "*a,".repeat(100));
    let line_by_line = line.repeat(100);
    let deepening = format!("x-0: &a0 [x]\n{}", levels.collect::<Vec<_>>().concat());
    for (text, wanted) in [
        (format!("{{\"body\": {}", "[".repeat(50_000)), "more than 64 deep"),
        (format!("body: {}x", "[".repeat(50_000)), "more than 64 deep"),
        ("- ".repeat(20_000), "more than 64 deep"),
        (deepening, "more than 64 deep"),
        (doubling, "more than 4 MiB"),
        (line_by_line, "more than 4 MiB"),
        ("body: &a [*a]".to_owned(), "inside the value"),
        (format!("{{\"body\": [{}]}}", "1,".repeat(500_001)), "more than 500000 names and values"),
        (format!("[{}]", "1,".repeat(250_001)), "more than 250000 punctuation marks"),
    ] {
        let detail = refusal(&rig, "/seed", text).await;
        assert!(detail.contains(wanted), "{wanted}: {detail}");
    }
    post(&rig, "/seed", format!("topic: T\nbody: {}{}", "[".repeat(63), "]".repeat(63))).await;
    assert_eq!(stored(&rig, "T", 1).await[0]["body"].as_str().unwrap().len(), 126);
    rig.server.stop().await;
}

#[tokio::test]
async fn comments_and_names_with_colons_are_no_mistakes() {
    let rig = rig().await;
    let text = "- topic: T #1\n  queue: 0\n  body: a # 1\n- topic: T\n  queue: 0\n  body: 'b #2' #3\n\
                - {topic: T, queue: 0, body: {'a:b': , c:d: null, e: f:g}}\n";
    post(&rig, "/messages", text).await;
    let bodies: Vec<_> = stored(&rig, "T", 3).await.iter().map(|it| it["body"].clone()).collect();
    assert_eq!(bodies, ["a", "b #2", r#"{"a:b":null,"c:d":null,"e":"f:g"}"#]);
    rig.server.stop().await;
}
