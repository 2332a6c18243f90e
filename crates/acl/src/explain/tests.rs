//! Explanations and remedies, by file.

use super::*;

fn by_text(text: &str, question: &str) -> Explanation {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();
    let words: Vec<_> = question.split(' ').collect();
    let question = Question::parse(words[0], words[1], words[2], words.get(3).copied()).unwrap();
    Explanation::by_file(file.path(), &question).unwrap()
}

/// Asks about `Pub` on `Topic:orders`; each policy is `RESOURCE ACTIONS DECISION [ADDRESS]`.
fn by_policies(policies: &[&str]) -> Explanation {
    let entry = |policy: &&str| {
        let words: Vec<_> = policy.split(' ').collect();
        serde_json::json!({"resource": words[0], "actions": words[1], "decision": words[2], "sourceIps": words[3..]})
    };
    let policies: Vec<_> = policies.iter().map(entry).collect();
    let user = serde_json::json!({"name": "app", "passwordEnv": "UNSET", "policies": policies});
    by_text(&user.to_string(), "app Topic:orders Pub")
}

#[test]
fn every_covering_rule_has_its_reason() {
    let explanation = by_policies(&[
        "* All Allow",
        "Topic:o* Pub Deny",
        "Group:orders Pub Allow",
        "Topic:orders Sub Allow",
        "Topic:ord* Pub Allow 10.0.0.0/8",
    ]);
    assert!(!explanation.allowed && explanation.notes.is_empty());
    assert_eq!(explanation.deciding.unwrap().text, "Deny Pub on Topic:o*");
    let skipped: Vec<_> = explanation.skipped.iter().map(|it| (&*it.rule.resource, it.why)).collect();
    let expected =
        [("Topic:orders", Skip::OtherAction), ("Topic:ord*", Skip::OtherAddress), ("*", Skip::LessSpecific)];
    assert_eq!(skipped, expected);
}

#[test]
fn a_remedy_keeps_what_the_existing_policy_says() {
    for (policies, line, effect) in [
        (&[][..], "actions: [Pub]}", ""),
        (&["Topic:orders Sub Allow 127.0.0.0/8"], "[Sub, Pub], sourceIps: [\"127.0.0.0/8\"]}", "replaces"),
        (
            &["Topic:orders Pub Allow 10.0.0.1"],
            "[Pub], sourceIps: [\"10.0.0.1\", \"127.0.0.1\"]}",
            "replaces",
        ),
        (&["Topic:o* All Deny"], "actions: [Pub]}", "takes precedence over \"Deny All on Topic:o*\""),
        (&["Topic:orders Pub,Sub Deny", "* All Allow"], "actions: [Sub], decision: Deny}", "replaces"),
        (&["Topic:orders All Deny"], "actions: [Pub]}", "replaces \"Deny All on Topic:orders\""),
        (&["Topic:orders Sub Deny", "Topic:* Sub Allow"], "actions: [Pub]}", "may then allow what it denies"),
    ] {
        let remedy = by_policies(policies).remedy.unwrap().to_string();
        assert!(remedy.contains(line) && remedy.contains(effect), "{policies:?}: {remedy}");
    }
}

/// The pairs are those that a running 5.3.3 decides wrongly, and their reversals.
#[test]
fn a_different_decision_of_apache_is_noted() {
    for (policies, differs) in [
        (["Topic:ord* Pub Deny", "Topic:o* Pub Allow"], true),
        (["Topic:o* Pub Allow", "Topic:ord* Pub Deny"], true),
        (["Topic:orders Pub Deny", "Topic:o* Pub Allow"], true),
        (["Topic:o* Pub Allow", "Topic:orders Pub Deny"], false),
        (["Topic:orders Pub Deny", "Topic:* Pub Allow"], true),
        (["Topic:* Pub Allow", "Topic:orders Pub Deny"], false),
        (["Topic:orders Pub Allow", "Topic:* Pub Deny"], false),
        (["Topic:orders Pub Deny", "* Pub Allow"], false),
    ] {
        assert_eq!(by_policies(&policies).notes.len(), usize::from(differs), "{policies:?}");
    }
}

#[test]
fn an_account_is_explained_in_the_words_of_its_file() {
    let text = "accounts:\n- accessKey: RocketMQ\n  secretKey: 12345678\n  whiteRemoteAddress: 10.*\n  \
                defaultTopicPerm: SUB\n  groupPerms: [g=SUB]\n";
    let denied = by_text(text, "RocketMQ Topic:orders Pub");
    assert_eq!(denied.deciding.unwrap().text, "defaultTopicPerm: SUB");
    assert!(denied.remedy.unwrap().as_str().contains("`- \"orders=PUB|SUB\"` under `topicPerms`"));
    assert_eq!(by_text(text, "RocketMQ Topic:%RETRY%g Sub").deciding.unwrap().text, "groupPerms: g=SUB");
    assert!(by_text(text, "RocketMQ Topic:t Create").remedy.unwrap().as_str().contains("admin: true"));
    assert_eq!(by_text(text, "RocketMQ Topic:t Create 10.0.0.1").reason, Basis::WhiteList);
    assert!(by_text(text, "User:RocketMq Topic:t Pub").summary.as_str().ends_with("\"RocketMQ\"?"));
}

#[test]
fn a_question_names_one_resource_and_one_action() {
    for (resource, action, from) in [
        ("orders", "Pub", None),
        ("Topic:o*", "Pub", None),
        ("Topic:*", "Pub", None),
        ("Topic:t", "All", None),
        ("Topic:t", "Pub", Some("10.0.0.0/8")),
    ] {
        assert!(Question::parse("app", resource, action, from).is_err(), "{resource} {action}");
    }
    assert!(Question::parse("app", "topic:*", "list", Some("::1")).is_ok());
}
