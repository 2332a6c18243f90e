//! Generates `docs/reference/request-codes.md` from the route tables, and checks that `docs/compatibility.md` is complete.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use rmq_lite::cli::mqadmin;
use rmq_lite::wire::code::request;
use rmq_lite::{broker, namesrv};

const PREFACE: &str = "\
# Request codes

<!-- Generated from the route tables by `UPDATE_DOCS=1 cargo test --test it compatibility`. -->

The table shows which remoting requests the NameServer and the broker handle. Any other request gets
`REQUEST_CODE_NOT_SUPPORTED` (3), as on Apache RocketMQ. Requests that a broker sends to its clients, such as
`CHECK_TRANSACTION_STATE`, have no mark.

| Code | Name | NameServer | Broker |
|---|---|---|---|
";

fn page() -> String {
    let mut page = PREFACE.to_owned();
    let broker: BTreeSet<i32> = broker::routes::routes().calls().map(|(code, ..)| code).collect();
    let name_server: BTreeSet<i32> = namesrv::routes::routes().calls().map(|(code, ..)| code).collect();
    let mut codes = request::ALL.to_vec();
    codes.sort_by_key(|(_, code)| *code);
    for (name, code) in codes {
        let mark = |table: &BTreeSet<i32>| if table.contains(&code) { "yes" } else { "" };
        writeln!(page, "| {code} | {name} | {} | {} |", mark(&name_server), mark(&broker)).unwrap();
    }
    page
}

/// Returns the text of `docs/compatibility.md` under a second-level heading.
fn section(heading: &str) -> String {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/compatibility.md");
    let text = std::fs::read_to_string(file).unwrap();
    text.split("\n## ").find(|section| section.starts_with(heading)).unwrap().to_owned()
}

/// The page in the repository matches the tables.
#[test]
fn the_page_is_up_to_date() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/reference/request-codes.md");
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::write(file, page()).unwrap();
        return;
    }
    assert!(
        std::fs::read_to_string(file).unwrap_or_default() == page(),
        "docs/reference/request-codes.md is stale: UPDATE_DOCS=1 cargo test --test it compatibility"
    );
}

/// The page names every call of the gRPC service, and its table has no other.
#[test]
fn every_grpc_call_is_listed() {
    let service = include_str!("../../proto/apache/rocketmq/v2/service.proto");
    let calls = service.lines().filter_map(|line| line.trim().strip_prefix("rpc ")?.split('(').next());
    let calls: Vec<&str> = calls.collect();
    let text = section("gRPC");
    for call in &calls {
        assert!(text.contains(&format!("`{call}`")), "docs/compatibility.md does not mention {call}");
    }
    for row in text.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next()) {
        assert!(calls.contains(&row), "{row} is not a gRPC call");
    }
}

/// The page names every command of Apache's mqadmin that is not built in.
#[test]
fn every_missing_mqadmin_command_is_listed() {
    let text = section("mqadmin");
    let rejected = mqadmin::elsewhere::REFUSED.iter().flat_map(|(commands, _)| commands.iter());
    for command in rejected.chain(mqadmin::elsewhere::INSTEAD.iter().map(|(command, _)| command)) {
        assert!(text.contains(&format!("`{command}`")), "docs/compatibility.md does not mention {command}");
    }
}

/// Every routed code has a name in the table of codes.
#[test]
fn every_route_has_a_name() {
    for (code, ..) in broker::routes::routes().calls().chain(namesrv::routes::routes().calls()) {
        assert!(request::name(code).is_some(), "{code}");
    }
}
