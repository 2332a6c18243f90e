//! `/faults`: what is to go wrong, so that a test sees how a client takes it.
//!
//! A fault is one entry in the table of [`crate::faults`]; here it gets the names of the protocol.

use std::collections::HashMap;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::Method;
use bytes::Bytes;
use serde::Serialize;
use serde_json::{Value, json};

use super::conditions::span;
use super::extract::InPath;
use super::{Found, Resource, Shared, running_broker};
use crate::broker::name::validate_kept_topic;
use crate::broker::routes::routes;
use crate::document::{self, Node};
use crate::faults::{Event, Fault, FaultPoint, Mishap, Ordered, Scope, When};
use crate::wire::code::{SENDS, request, response};
use rmq_lite_admin::Problem;
use rmq_lite_client::message::valid_name;
use rmq_lite_text::suggest::did_you_mean;

/// Most times that one message is stored again.
const DUPLICATES_MAX: u32 = 100;

pub(super) fn resource() -> Resource {
    Resource::new()
        .on(Method::GET, "/faults", "The faults in force, and what they have done", list)
        .on(
            Method::POST,
            "/faults",
            "Orders that something goes wrong, instead of a former fault of the same name",
            order,
        )
        .takes::<Value>(super::resource::JSON)
        .on(Method::DELETE, "/faults", "Removes every fault", remove_all)
        .on(Method::DELETE, "/faults/{name}", "Removes one fault", remove)
}

/// A fault to order.
#[derive(Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct FaultRequest {
    name: String,
    at: Scope,
    when: When,
    then: Then,
}

/// What is to happen: one of these, and `remark` beside `code`.
#[derive(Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Then {
    code: Option<String>,
    remark: Option<String>,
    delay: Option<String>,
    close: Option<Close>,
    no_answer: bool,
    duplicate: Option<u32>,
    lose: bool,
    disk_full: bool,
    rebalance: bool,
    cut_replication: bool,
}

/// When a connection is closed: before or after the request has taken effect.
#[derive(Clone, Copy, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
enum Close {
    Before,
    After,
}

async fn list(State(shown): Shared) -> Found<Value> {
    let faults = running_broker(&shown)?.faults.all();
    Ok(Json(json!({"faults": faults.iter().filter_map(told).collect::<Vec<_>>()})))
}

/// POST /faults: adds a fault, or replaces the one of the same name.
async fn order(State(shown): Shared, body: Bytes) -> Found<Value> {
    let fault = one_fault(&body)?;
    let broker = running_broker(&shown)?;
    let name = fault.name.clone();
    // Before a rebalance takes effect.
    broker.faults().check_limits(&fault).map_err(Problem::bad_request)?;
    let rebalanced = fault.only.group.clone().filter(|_| fault.point == FaultPoint::Rebalance);
    if let Some(group) = &rebalanced
        && broker.notify_consumers(group) == 0
    {
        let text = format!("the group {group} has no member now that shares its queues with others");
        return Err(Problem::not_found(text));
    }
    tracing::info!(?fault, "a fault is ordered");
    broker.faults().inject(fault).map_err(Problem::bad_request)?;
    if let Some(group) = &rebalanced {
        let told = || Event { at_ms: broker.clock().now_ms(), groups: vec![group], ..Event::default() };
        broker.faults().strikes(FaultPoint::Rebalance, told);
    }
    let ordered = broker.faults().get(&name).as_ref().and_then(told);
    ordered.map(Json).ok_or_else(|| Problem::not_found(format!("the fault {name} was removed meanwhile")))
}

/// DELETE /faults
async fn remove_all(State(shown): Shared) -> Found<Value> {
    let removed = running_broker(&shown)?.faults.clear();
    tracing::info!(removed, "no more faults are ordered");
    Ok(Json(json!({"removed": removed})))
}

/// DELETE /faults/{name}
async fn remove(State(shown): Shared, InPath(name): InPath<String>) -> Found<Value> {
    if !running_broker(&shown)?.faults.remove(&name) {
        return Err(Problem::not_found(format!("no fault {name} is ordered")));
    }
    tracing::info!(name, "a fault is no longer ordered");
    Ok(Json(json!({"removed": 1})))
}

/// Reads and checks a fault file; returns each fault as JSON for POST /faults, and passes warnings to `warn`.
pub(crate) fn read_faults(bytes: &[u8], mut warn: impl FnMut(String)) -> Result<Vec<Value>, document::Error> {
    let mut lines = HashMap::new();
    let read = |node: Node| {
        let (line, (request, _)) = (node.line, checked(node)?);
        if let Some(former) = lines.insert(request.name.clone(), line) {
            let name = document::shown(&request.name);
            warn(format!(
                "line {line}: the fault \"{name}\" replaces the one on line {former}; give each its own name"
            ));
        }
        Ok(json!(request))
    };
    document::items(bytes, &["faults"])?.into_iter().map(read).collect()
}

fn one_fault(body: &[u8]) -> Result<Fault, Problem> {
    let [node] = <[Node; 1]>::try_from(document::items(body, &["faults"])?).map_err(|nodes| {
        Problem::bad_request(format!("the request has {} faults; send one in each request", nodes.len()))
    })?;
    Ok(checked(node)?.1)
}

fn checked(mut node: Node) -> Result<(FaultRequest, Fault), document::Error> {
    // GET /faults adds these.
    node.take_fields(|name| ["hits", "last_hits"].contains(&name));
    let request = FaultRequest::read(&node)?;
    let fault = request.clone().fault().map_err(|problem| node.error(problem))?;
    Ok((request, fault))
}

fn read_scope(node: &Node) -> Result<Scope, document::Error> {
    let fields =
        node.fields("`at`", &[&["request"], &["topic"], &["group"], &["client_id"], &["queue_id", "queue"]])?;
    Ok(Scope {
        request: fields.text("request")?,
        // A fault for a topic that cannot exist would silently never fire.
        topic: fields.get("topic").map(|_| valid_name(&fields, "topic", validate_kept_topic)).transpose()?,
        group: fields.text("group")?,
        client_id: fields.text("client_id")?,
        queue_id: fields.number("queue_id", "a whole number")?,
    })
}

fn read_when(node: &Node) -> Result<When, document::Error> {
    let fields = node.fields("`when`", &[&["nth"], &["every"], &["times"], &["probability"], &["seed"]])?;
    let count = |name| fields.number(name, "a whole number, 1 or more");
    Ok(When {
        nth: count("nth")?,
        every: count("every")?,
        times: count("times")?,
        probability: fields.number("probability", "a number from 0 to 1, such as 0.25")?,
        seed: fields.number("seed", "a whole number, 0 or more")?,
    })
}

impl FaultRequest {
    fn read(node: &Node) -> Result<Self, document::Error> {
        let fields = node.fields("a fault", &[&["name"], &["at"], &["when"], &["then"]])?;
        Ok(Self {
            name: fields.required_text("name")?,
            at: fields.get("at").map(read_scope).transpose()?.unwrap_or_default(),
            when: fields.get("when").map(read_when).transpose()?.unwrap_or_default(),
            then: Then::read(fields.required("then")?)?,
        })
    }

    /// Makes the entry of the table, or says what is wrong with the request.
    fn fault(self) -> Result<Fault, Problem> {
        let refuse = |why: &str| Err(Problem::bad_request(why));
        let Self { name, at: mut only, mut when, then } = self;
        if name.is_empty() {
            return refuse("a fault needs a name, by which it is replaced and removed");
        }
        if [when.nth, when.every, when.times].contains(&Some(0)) {
            return refuse("nth, every and times are 1 or more");
        }
        match when.probability {
            Some(chance) if !(0.0..=1.0).contains(&chance) => {
                return refuse("probability is a number from 0 to 1");
            }
            // Told in the answer, so that the run can be repeated.
            Some(_) => when.seed = when.seed.or_else(|| Some(fastrand::u32(..).into())),
            None if when.seed.is_some() => return refuse("seed is for probability, which is missing"),
            None => {}
        }
        if let Some(wanted) = &only.request {
            let table = routes();
            let served = || table.calls().filter_map(|(code, ..)| request::name(code));
            if !served().any(|known| known == wanted) {
                let near = did_you_mean(wanted, served());
                return refuse(&format!("{wanted} is no request that this broker serves{near}"));
            }
        }
        let point = then.point(&name)?;
        let nothing = Scope::default();
        match &point {
            FaultPoint::Request(Mishap::Repeat(_) | Mishap::Lose) => {
                let wanted = only.request.get_or_insert_with(|| "SEND_MESSAGE".to_owned());
                if !SENDS.iter().any(|code| request::name(*code) == Some(wanted)) {
                    return refuse(
                        "duplicate and lose are for messages that are sent: request is SEND_MESSAGE",
                    );
                }
            }
            FaultPoint::BeforeAppend if only != nothing => {
                return refuse("a full disk takes no message at all: leave out at");
            }
            FaultPoint::Replication if only != nothing || when != When::default() => {
                return refuse("replication is cut until the fault is removed: leave out at and when");
            }
            FaultPoint::Rebalance => {
                let group = only.group.take();
                if group.is_none() || only != nothing || when != When::default() {
                    return refuse("rebalance happens at once to one group: say at.group and nothing else");
                }
                (only.group, when.times) = (group, Some(1));
            }
            _ => {}
        }
        Ok(Fault { name, point, only, when })
    }
}

impl Then {
    fn read(node: &Node) -> Result<Self, document::Error> {
        let known: [&[&str]; 10] = [
            &["code"],
            &["remark"],
            &["delay"],
            &["close"],
            &["no_answer"],
            &["duplicate"],
            &["lose"],
            &["disk_full"],
            &["rebalance"],
            &["cut_replication"],
        ];
        let fields = node.fields("`then`", &known)?;
        let is_set = |name| fields.boolean(name).map(Option::unwrap_or_default);
        Ok(Self {
            code: fields.text("code")?,
            remark: fields.text("remark")?,
            delay: fields.text("delay")?,
            close: fields.word("close", &[("before", Close::Before), ("after", Close::After)])?,
            no_answer: is_set("no_answer")?,
            duplicate: fields.number("duplicate", "the number of extra copies, such as 1")?,
            lose: is_set("lose")?,
            disk_full: is_set("disk_full")?,
            rebalance: is_set("rebalance")?,
            cut_replication: is_set("cut_replication")?,
        })
    }

    /// Returns the one thing that is asked for.
    fn point(self, fault: &str) -> Result<FaultPoint, Problem> {
        let mut wanted = Vec::new();
        if self.remark.is_some() && self.code.is_none() {
            return Err(Problem::bad_request("remark is the text that goes with code, which is missing"));
        }
        if let Some(name) = self.code {
            let Some((_, code)) = response::ALL.iter().find(|(known, _)| *known == name) else {
                let near = did_you_mean(&name, response::ALL.iter().map(|(known, _)| *known));
                return Err(Problem::bad_request(format!("{name} is no response code{near}")));
            };
            let remark = self.remark.unwrap_or_else(|| format!("the fault {fault} was ordered"));
            wanted.push(FaultPoint::Request(Mishap::Refuse { code: *code, remark }));
        }
        if let Some(delay) = &self.delay {
            let delay = span("delay", Some(delay), Duration::ZERO)?;
            wanted.push(FaultPoint::Request(Mishap::Delay(delay)));
        }
        if let Some(times) = self.duplicate {
            if !(1..=DUPLICATES_MAX).contains(&times) {
                let text =
                    format!("duplicate is {times}; a message can be stored 1 to {DUPLICATES_MAX} times more");
                return Err(Problem::bad_request(text));
            }
            wanted.push(FaultPoint::Request(Mishap::Repeat(times)));
        }
        wanted.extend(self.close.map(|close| match close {
            Close::Before => FaultPoint::Request(Mishap::CloseBefore),
            Close::After => FaultPoint::Request(Mishap::CloseAfter),
        }));
        let others = [
            (self.no_answer, FaultPoint::Request(Mishap::NoAnswer)),
            (self.lose, FaultPoint::Request(Mishap::Lose)),
            (self.disk_full, FaultPoint::BeforeAppend),
            (self.rebalance, FaultPoint::Rebalance),
            (self.cut_replication, FaultPoint::Replication),
        ];
        wanted.extend(others.into_iter().filter_map(|(is_wanted, point)| is_wanted.then_some(point)));
        let [one] = <[FaultPoint; 1]>::try_from(wanted).map_err(|wanted| {
            let text =
                format!("then says {} things, and a fault does one; order another for each", wanted.len());
            Problem::bad_request(text)
        })?;
        Ok(one)
    }
}

/// Shows a fault as it was ordered, and what it has done; `None` for one that only programs can order.
fn told(ordered: &Ordered) -> Option<Value> {
    let then = match &ordered.fault.point {
        FaultPoint::Request(mishap) => match mishap {
            Mishap::Refuse { code, remark } => json!({"code": response::name(*code), "remark": remark}),
            Mishap::Delay(delay) => json!({"delay": format!("{delay:?}")}),
            Mishap::CloseBefore => json!({"close": "before"}),
            Mishap::CloseAfter => json!({"close": "after"}),
            Mishap::NoAnswer => json!({"no_answer": true}),
            Mishap::Repeat(times) => json!({"duplicate": times}),
            Mishap::Lose => json!({"lose": true}),
        },
        FaultPoint::BeforeAppend => json!({"disk_full": true}),
        FaultPoint::Rebalance => json!({"rebalance": true}),
        FaultPoint::Replication => json!({"cut_replication": true}),
        _ => return None,
    };
    let Ordered { fault, hits, last_hits, .. } = ordered;
    Some(json!({
        "name": fault.name,
        "at": said(&fault.only),
        "when": said(&fault.when),
        "then": then,
        "hits": hits,
        "last_hits": last_hits,
    }))
}

/// Leaves out what was not said.
fn said(limits: &impl Serialize) -> Value {
    let mut limits = json!(limits);
    if let Value::Object(members) = &mut limits {
        members.retain(|_, value| !value.is_null());
    }
    limits
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fault(text: &str) -> Result<Fault, String> {
        one_fault(text.as_bytes()).map_err(|problem| problem.to_string())
    }

    /// What cannot be is refused with a sentence, and misspelt names with the nearest one.
    #[test]
    fn refusals() {
        for (rest, why) in [
            (r#""then":{"dely":"1s"}"#, "unknown field `dely` in `then`; did you mean `delay`?"),
            (r#""then":{}"#, "then says 0 things"),
            (r#""then":{"lose":true,"delay":"1s"}"#, "then says 2 things"),
            (r#""then":{"code":"SYSTEM_BUSSY"}"#, "no response code; did you mean SYSTEM_BUSY?"),
            (r#""then":{"delay":"1s","remark":"x"}"#, "remark is the text that goes with code"),
            (r#""then":{"delay":"soon"}"#, "is no span of time"),
            (r#""then":{"delay":"11m"}"#, "the longest is 10m"),
            (r#""then":{"close":"soon"}"#, "`close` is \"soon\"; use one of `before`, `after`"),
            (r#""then":{"duplicate":0}"#, "1 to 100 times more"),
            (r#""then":{"lose":true},"at":{"reqest":"X"}"#, "unknown field `reqest`"),
            (r#""then":{"no_answer":true},"at":{"request":"SEND_MESAGE"}"#, "did you mean SEND_MESSAGE?"),
            (
                r#""then":{"no_answer":true},"at":{"request":"GET_ROUTEINFO_BY_TOPIC"}"#,
                "no request that this broker",
            ),
            (r#""then":{"lose":true},"at":{"request":"PULL_MESSAGE"}"#, "request is SEND_MESSAGE"),
            (r#""then":{"lose":true},"when":{"nth":0}"#, "are 1 or more"),
            (r#""then":{"lose":true},"when":{"probability":2}"#, "from 0 to 1"),
            (r#""then":{"lose":true},"when":{"seed":2}"#, "seed is for probability"),
            (r#""then":{"disk_full":true},"at":{"topic":"T"}"#, "leave out at"),
            (r#""then":{"cut_replication":true},"when":{"nth":2}"#, "leave out at and when"),
            (r#""then":{"rebalance":true}"#, "say at.group and nothing else"),
            (r#""then":{"rebalance":true},"at":{"group":"G","topic":"T"}"#, "say at.group and nothing else"),
        ] {
            let refused = fault(&format!(r#"{{"name":"f",{rest}}}"#)).unwrap_err();
            assert!(refused.contains(why), "{rest}: {refused}");
        }
        assert!(fault(r#"{"name":"","then":{"lose":true}}"#).unwrap_err().contains("needs a name"));
    }

    /// A fault is shown as it was ordered, with what the server has added.
    #[test]
    fn shown_as_ordered() {
        let faults = crate::faults::Faults::default();
        for (then, at) in [
            (r#"{"code":"SYSTEM_BUSY","remark":"later"}"#, r#"{"request":"PULL_MESSAGE","queue_id":1}"#),
            (r#"{"delay":"200ms"}"#, r#"{"topic":"T","group":"G","client_id":"c"}"#),
            (r#"{"close":"before"}"#, "{}"),
            (r#"{"close":"after"}"#, "{}"),
            (r#"{"no_answer":true}"#, "{}"),
            (r#"{"duplicate":2}"#, r#"{"request":"SEND_MESSAGE"}"#),
            (r#"{"lose":true}"#, r#"{"request":"SEND_BATCH_MESSAGE"}"#),
            (r#"{"disk_full":true}"#, "{}"),
            (r#"{"cut_replication":true}"#, "{}"),
        ] {
            faults.order(fault(&format!(r#"{{"name":"f","then":{then},"at":{at}}}"#)).unwrap());
            let shown = told(&faults.all()[0]).unwrap();
            let [then, at] = [then, at].map(|text| serde_json::from_str::<Value>(text).unwrap());
            assert_eq!((&shown["then"], &shown["at"], &shown["when"]), (&then, &at, &json!({})));
        }
        let drawn = fault(r#"{"name":"f","then":{"lose":true},"when":{"probability":0.5}}"#).unwrap();
        assert!(drawn.when.seed.is_some() && drawn.only.request.as_deref() == Some("SEND_MESSAGE"));
        assert_eq!(
            fault(r#"{"name":"f","then":{"rebalance":true},"at":{"group":"G"}}"#).unwrap().when.times,
            Some(1)
        );
    }
}
