//! `/faults`: injects faults, so that a test can see how a client handles them.
//!
//! A fault is one entry in the table of [`crate::faults`]. This file translates the API's names to it and back.

use std::collections::HashMap;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::Method;
use bytes::Bytes;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value;

use super::conditions::span;
use super::extract::InPath;
use super::resource::JSON;
use super::{JsonResult, Removed, Resource, Shared, running_broker};
use crate::broker::intervention::InjectError;
use crate::broker::name::check_kept_topic;
use crate::broker::routes::routes;
use crate::document::{self, Node, expected};
use crate::faults::{Fault, FaultPoint, Hit, Mishap, Ordered, Scope, When};
use crate::wire::code::{SENDS, request, response};
use rmq_lite_admin::Problem;
use rmq_lite_client::message::valid_name;
use rmq_lite_text::suggest::did_you_mean;
use rmq_lite_text::{CodedText, coded};

/// Most times that one message is stored again.
const DUPLICATES_MAX: u32 = 100;

pub(super) fn resource() -> Resource {
    Resource::new()
        .on(Method::GET, "/faults", "Lists the injected faults, and how often each has fired", list)
        .on(
            Method::POST,
            "/faults",
            "Injects a fault, replacing any fault with the same name. Faults affect client requests, not \
             messages sent through this API; `disk_full` and `cut_replication` affect both. A gRPC call \
             counts as the equivalent remoting request: SendMessage as SEND_MESSAGE, ReceiveMessage as \
             POP_MESSAGE. Each fault counts the requests in its scope; if several fire for one request, \
             all compatible effects apply. A server can have at most 1,000 faults, and their `duplicate` \
             values can add up to at most 1,000",
            inject,
        )
        .takes::<FaultRequest>(JSON)
        .takes::<FaultRequest>("application/yaml")
        .on(Method::DELETE, "/faults", "Removes all faults", remove_all)
        .on(Method::DELETE, "/faults/{name}", "Removes one fault", remove)
}

/// A fault to inject.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct FaultRequest {
    /// The name that is used to replace or remove the fault.
    name: String,
    #[serde(default)]
    at: Scope,
    #[serde(default)]
    when: When,
    then: FaultEffect,
}

/// The effect of a fault: exactly one field, or `code` with `remark`.
#[derive(Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
struct FaultEffect {
    /// Rejects the request with this Apache `ResponseCode`, such as `SYSTEM_BUSY`. The request has no effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    code: Option<String>,
    /// The remark of that response.
    #[serde(skip_serializing_if = "Option::is_none")]
    remark: Option<String>,
    /// Delays the response by a duration in real time, such as `200ms`; at most `10m`.
    #[serde(skip_serializing_if = "Option::is_none")]
    delay: Option<String>,
    /// Closes the connection without a response, before or after the request takes effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    close: Option<Close>,
    /// The request takes effect, but gets no response.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    no_answer: bool,
    /// Stores this many extra copies of the message, like a producer that lost the response and sent it again.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(range(min = 1, max = 100)))]
    duplicate: Option<u32>,
    /// Acknowledges the message without storing it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    lose: bool,
    /// Rejects every message, as if the disk were full. Cannot be combined with `at`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    disk_full: bool,
    /// Makes the consumers of `at.group` rebalance once, immediately. Cannot be combined with `when`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    rebalance: bool,
    /// Stops replication to slaves until the fault is removed. Cannot be combined with `at` or `when`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    cut_replication: bool,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "lowercase")]
enum Close {
    Before,
    After,
}

/// An injected fault.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Fault"))]
struct InjectedFault {
    name: String,
    #[serde(serialize_with = "without_nulls")]
    at: Scope,
    #[serde(serialize_with = "without_nulls")]
    when: When,
    then: FaultEffect,
    /// How many times the fault has fired; always 0 for `cut_replication`.
    hits: u64,
    /// The last 20 times that it fired, oldest first.
    last_hits: Vec<Hit>,
}

/// The injected faults.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct FaultList {
    faults: Vec<InjectedFault>,
}

async fn list(State(state): Shared) -> JsonResult<FaultList> {
    let faults = running_broker(&state)?.faults().all();
    Ok(Json(FaultList { faults: faults.into_iter().filter_map(InjectedFault::of).collect() }))
}

async fn inject(State(state): Shared, body: Bytes) -> JsonResult<InjectedFault> {
    let fault = one_fault(&body)?;
    let (broker, name) = (running_broker(&state)?, fault.name.clone());
    broker.inject_fault(fault).map_err(|cause| match cause {
        InjectError::Limit(text) => Problem::bad_request(text),
        InjectError::NoMembers(group) => Problem::not_found(coded!(
            "rebalance-without-members",
            "cannot rebalance group \"{group}\": it has no consumers online in clustering mode",
            group
        )),
    })?;
    let removed = || {
        Problem::not_found(coded!("fault-removed", "fault \"{name}\" was removed by another request", name))
    };
    broker.faults().get(&name).and_then(InjectedFault::of).map(Json).ok_or_else(removed)
}

async fn remove_all(State(state): Shared) -> JsonResult<Removed> {
    let removed = running_broker(&state)?.faults().clear();
    tracing::info!(removed, "all faults removed");
    Ok(Json(Removed { removed }))
}

async fn remove(State(state): Shared, InPath(name): InPath<String>) -> JsonResult<Removed> {
    if !running_broker(&state)?.faults().remove(&name) {
        return Err(Problem::not_found(coded!("fault-not-found", "fault \"{name}\" not found", name)));
    }
    tracing::info!(name, "fault removed");
    Ok(Json(Removed { removed: 1 }))
}

/// Reads and checks a fault file; passes warnings to `warn`.
pub(crate) fn read_faults(
    bytes: &[u8],
    mut warn: impl FnMut(String),
) -> Result<Vec<FaultRequest>, document::Error> {
    let mut lines = HashMap::new();
    let read = |node: Node| {
        let (line, (request, _)) = (node.line, checked(node)?);
        if let Some(former) = lines.insert(request.name.clone(), line) {
            let name = document::shown(&request.name);
            warn(format!(
                "line {line}: fault \"{name}\" replaces the one on line {former}; give each fault its own \
                 name"
            ));
        }
        Ok(request)
    };
    document::items(bytes, &["faults"])?.into_iter().map(read).collect()
}

fn one_fault(body: &[u8]) -> Result<Fault, Problem> {
    let [node] = <[Node; 1]>::try_from(document::items(body, &["faults"])?).map_err(|nodes| {
        Problem::bad_request(coded!(
            "fault-count",
            "the request has {count} faults; send exactly one per request",
            count = nodes.len()
        ))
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
    let fields = node.fields(
        expected::literal("`at`"),
        &[&["request"], &["topic"], &["group"], &["client_id"], &["queue_id", "queue"]],
    )?;
    Ok(Scope {
        request: fields.text("request")?,
        // A fault for a topic that cannot exist would silently never fire.
        topic: fields.get("topic").map(|_| valid_name(&fields, "topic", check_kept_topic)).transpose()?,
        group: fields.text("group")?,
        client_id: fields.text("client_id")?,
        queue_id: fields.number("queue_id", expected::whole_number())?,
    })
}

fn read_when(node: &Node) -> Result<When, document::Error> {
    let fields = node.fields(
        expected::literal("`when`"),
        &[&["nth"], &["every"], &["times"], &["probability"], &["seed"]],
    )?;
    let count = |name| fields.number(name, expected::whole_number_from(1));
    Ok(When {
        nth: count("nth")?,
        every: count("every")?,
        times: count("times")?,
        probability: fields
            .number("probability", coded!("fault-probability-value", "a number from 0 to 1, such as 0.25"))?,
        seed: fields.number("seed", expected::whole_number_from(0))?,
    })
}

impl FaultRequest {
    fn read(node: &Node) -> Result<Self, document::Error> {
        let fields =
            node.fields(coded!("fault-noun", "a fault"), &[&["name"], &["at"], &["when"], &["then"]])?;
        Ok(Self {
            name: fields.required_text("name")?,
            at: fields.get("at").map(read_scope).transpose()?.unwrap_or_default(),
            when: fields.get("when").map(read_when).transpose()?.unwrap_or_default(),
            then: FaultEffect::read(fields.required("then")?)?,
        })
    }

    /// Validates the request, and converts it to an entry of the table.
    fn fault(self) -> Result<Fault, CodedText> {
        let Self { name, at: mut only, mut when, then } = self;
        if name.is_empty() {
            return Err(coded!(
                "fault-name-empty",
                "a fault needs a `name`, which is used to replace or remove it"
            ));
        }
        if [when.nth, when.every, when.times].contains(&Some(0)) {
            return Err(coded!("fault-count-zero", "`nth`, `every` and `times` must be at least 1"));
        }
        match when.probability {
            Some(chance) if !(0.0..=1.0).contains(&chance) => {
                return Err(coded!(
                    "fault-probability-out-of-range",
                    "`probability` must be between 0 and 1"
                ));
            }
            // The response has the seed, so that the run can be repeated.
            Some(_) => when.seed = when.seed.or_else(|| Some(fastrand::u32(..).into())),
            None if when.seed.is_some() => {
                return Err(coded!("fault-seed-without-probability", "`seed` requires `probability`"));
            }
            None => {}
        }
        if let Some(wanted) = &only.request {
            let table = routes();
            let served = || table.calls().filter_map(|(code, ..)| request::name(code));
            if !served().any(|known| known == wanted) {
                let near = did_you_mean(wanted, served());
                return Err(coded!(
                    "fault-unknown-request",
                    "\"{request}\" is not a request that this broker supports{suggestion}",
                    request = wanted,
                    suggestion = near
                ));
            }
        }
        let point = then.point(&name)?;
        let nothing = Scope::default();
        match &point {
            FaultPoint::Request(Mishap::Repeat(_) | Mishap::Lose) => {
                let wanted = only.request.get_or_insert_with(|| "SEND_MESSAGE".to_owned());
                if !SENDS.iter().any(|code| request::name(*code) == Some(wanted)) {
                    return Err(coded!(
                        "fault-needs-send-request",
                        "`duplicate` and `lose` apply only to sends; set `request` to SEND_MESSAGE"
                    ));
                }
            }
            FaultPoint::BeforeAppend if only != nothing => {
                return Err(coded!(
                    "fault-disk-full-with-scope",
                    "`disk_full` rejects every message; remove `at`"
                ));
            }
            FaultPoint::Replication if only != nothing || when != When::default() => {
                return Err(coded!(
                    "fault-replication-with-scope",
                    "`cut_replication` lasts until the fault is removed; remove `at` and `when`"
                ));
            }
            FaultPoint::Rebalance => {
                let group = only.group.take();
                if group.is_none() || only != nothing || when != When::default() {
                    return Err(coded!(
                        "fault-rebalance-scope",
                        "`rebalance` applies immediately to one group; specify only `at.group`"
                    ));
                }
                (only.group, when.times) = (group, Some(1));
            }
            _ => {}
        }
        Ok(Fault { name, point, only, when })
    }
}

impl FaultEffect {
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
        let fields = node.fields(expected::literal("`then`"), &known)?;
        let is_set = |name| fields.boolean(name).map(Option::unwrap_or_default);
        Ok(Self {
            code: fields.text("code")?,
            remark: fields.text("remark")?,
            delay: fields.text("delay")?,
            close: fields.word("close", &[("before", Close::Before), ("after", Close::After)])?,
            no_answer: is_set("no_answer")?,
            duplicate: fields.number(
                "duplicate",
                coded!("fault-duplicate-value", "the number of extra copies, such as 1"),
            )?,
            lose: is_set("lose")?,
            disk_full: is_set("disk_full")?,
            rebalance: is_set("rebalance")?,
            cut_replication: is_set("cut_replication")?,
        })
    }

    /// Returns the fault point of the single effect.
    fn point(self, fault: &str) -> Result<FaultPoint, CodedText> {
        let mut wanted = Vec::new();
        if self.remark.is_some() && self.code.is_none() {
            return Err(coded!("fault-remark-without-code", "`remark` requires `code`"));
        }
        if let Some(name) = self.code {
            let Some((_, code)) = response::ALL.iter().find(|(known, _)| *known == name) else {
                let near = did_you_mean(&name, response::ALL.iter().map(|(known, _)| *known));
                return Err(coded!(
                    "fault-unknown-response-code",
                    "unknown response code \"{name}\"{suggestion}",
                    name,
                    suggestion = near
                ));
            };
            let remark = self.remark.unwrap_or_else(|| format!("injected fault \"{fault}\""));
            wanted.push(FaultPoint::Request(Mishap::Refuse { code: *code, remark }));
        }
        if let Some(delay) = &self.delay {
            let delay = span("delay", Some(delay), Duration::ZERO)?;
            wanted.push(FaultPoint::Request(Mishap::Delay(delay)));
        }
        if let Some(times) = self.duplicate {
            if !(1..=DUPLICATES_MAX).contains(&times) {
                return Err(coded!(
                    "fault-duplicate-out-of-range",
                    "`duplicate` must be between 1 and {max}, not {times}",
                    times,
                    max = DUPLICATES_MAX
                ));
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
            coded!(
                "fault-effect-count",
                "`then` has {count} effects, but a fault needs exactly one; inject a separate fault for \
                 each effect",
                count = wanted.len()
            )
        })?;
        Ok(one)
    }
}

impl InjectedFault {
    /// Returns `None` for a fault that only Rust code can inject.
    fn of(Ordered { fault, hits, last_hits, .. }: Ordered) -> Option<Self> {
        let mut then = FaultEffect::default();
        match fault.point {
            FaultPoint::Request(Mishap::Refuse { code, remark }) => {
                (then.code, then.remark) = (response::name(code).map(str::to_owned), Some(remark));
            }
            FaultPoint::Request(Mishap::Delay(delay)) => then.delay = Some(format!("{delay:?}")),
            FaultPoint::Request(Mishap::CloseBefore) => then.close = Some(Close::Before),
            FaultPoint::Request(Mishap::CloseAfter) => then.close = Some(Close::After),
            FaultPoint::Request(Mishap::NoAnswer) => then.no_answer = true,
            FaultPoint::Request(Mishap::Repeat(times)) => then.duplicate = Some(times),
            FaultPoint::Request(Mishap::Lose) => then.lose = true,
            FaultPoint::BeforeAppend => then.disk_full = true,
            FaultPoint::Rebalance => then.rebalance = true,
            FaultPoint::Replication => then.cut_replication = true,
            _ => return None,
        }
        Some(Self {
            name: fault.name,
            at: fault.only,
            when: fault.when,
            then,
            hits,
            last_hits: last_hits.into(),
        })
    }
}

/// Serializes a struct without its fields that are `None`.
fn without_nulls<S: Serializer>(value: &impl Serialize, serializer: S) -> Result<S::Ok, S::Error> {
    let mut value = serde_json::to_value(value).map_err(serde::ser::Error::custom)?;
    if let Value::Object(members) = &mut value {
        members.retain(|_, member| !member.is_null());
    }
    value.serialize(serializer)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn fault(text: &str) -> Result<Fault, String> {
        one_fault(text.as_bytes()).map_err(|problem| problem.to_string())
    }

    /// What cannot be is refused with a sentence, and misspelt names with the nearest one.
    #[test]
    fn refusals() {
        for (rest, why) in [
            (r#""then":{"dely":"1s"}"#, "unknown field `dely` in `then`; did you mean `delay`?"),
            (r#""then":{}"#, "`then` has 0 effects"),
            (r#""then":{"lose":true,"delay":"1s"}"#, "`then` has 2 effects"),
            (
                r#""then":{"code":"SYSTEM_BUSSY"}"#,
                "unknown response code \"SYSTEM_BUSSY\"; did you mean \"SYSTEM_BUSY\"?",
            ),
            (r#""then":{"delay":"1s","remark":"x"}"#, "`remark` requires `code`"),
            (r#""then":{"delay":"soon"}"#, "invalid duration"),
            (r#""then":{"delay":"11m"}"#, "must be at most 10m"),
            (r#""then":{"close":"soon"}"#, "`close` is \"soon\"; use one of `before`, `after`"),
            (r#""then":{"duplicate":0}"#, "between 1 and 100"),
            (r#""then":{"lose":true},"at":{"reqest":"X"}"#, "unknown field `reqest`"),
            (r#""then":{"no_answer":true},"at":{"request":"SEND_MESAGE"}"#, "did you mean \"SEND_MESSAGE\"?"),
            (
                r#""then":{"no_answer":true},"at":{"request":"GET_ROUTEINFO_BY_TOPIC"}"#,
                "not a request that this broker",
            ),
            (r#""then":{"lose":true},"at":{"request":"PULL_MESSAGE"}"#, "set `request` to SEND_MESSAGE"),
            (r#""then":{"lose":true},"when":{"nth":0}"#, "must be at least 1"),
            (r#""then":{"lose":true},"when":{"probability":2}"#, "between 0 and 1"),
            (r#""then":{"lose":true},"when":{"seed":2}"#, "`seed` requires `probability`"),
            (r#""then":{"disk_full":true},"at":{"topic":"T"}"#, "remove `at`"),
            (r#""then":{"cut_replication":true},"when":{"nth":2}"#, "remove `at` and `when`"),
            (r#""then":{"rebalance":true}"#, "specify only `at.group`"),
            (r#""then":{"rebalance":true},"at":{"group":"G","topic":"T"}"#, "specify only `at.group`"),
        ] {
            let refused = fault(&format!(r#"{{"name":"f",{rest}}}"#)).unwrap_err();
            assert!(refused.contains(why), "{rest}: {refused}");
        }
        assert!(fault(r#"{"name":"","then":{"lose":true}}"#).unwrap_err().contains("needs a `name`"));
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
            let shown = json!(InjectedFault::of(faults.all().remove(0)).unwrap());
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
