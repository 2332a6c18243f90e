//! `consumerStatus`: what consumers say of themselves, in the layout of `ConsumerRunningInfo.formatString`, and what is wrong in it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use anyhow::Context as _;

use crate::java::{self, Layout};
use crate::tool::{Tool, print_foreign, save};
use rmq_lite_protocol::wire::body::message_queue::MessageQueue;
use rmq_lite_protocol::wire::body::running::{ConsumerRunningInfo, PopProcessQueueInfo, ProcessQueueInfo};
use rmq_lite_protocol::wire::code::{request, version_name};
use rmq_lite_protocol::wire::header::client::GetConsumerRunningInfoRequestHeader;
use rmq_lite_system::clock::Clock;

/// How long after a start subscriptions may differ, as for Apache's tool.
const STARTING_MS: i64 = 120_000;
/// How long a consumer may hold messages without consuming any, as for Apache's tool.
const BLOCKED_MS: i64 = 60_000;

pub(super) async fn show(tool: &Tool) -> anyhow::Result<()> {
    let brokers = super::brokers(tool).await?;
    let ask = async |client: &str| {
        let header = GetConsumerRunningInfoRequestHeader {
            consumer_group: tool.text('g').into(),
            client_id: client.into(),
            jstack_enable: tool.get('s'),
        };
        let state =
            tool.read_any::<ConsumerRunningInfo>(&brokers, request::GET_CONSUMER_RUNNING_INFO, &header);
        state.await.with_context(|| {
            format!("cannot get the state of consumer \"{}\"", rmq_lite_text::escape::line(client))
        })
    };
    if let Some(client) = tool.given_text('i') {
        return print_foreign(&report(&ask(client).await?));
    }
    let members = tool.members(&brokers, tool.text('g')).await?.connection_set;
    let table = Layout("%-10s %-40s %-20s %s").head("Index,ClientId,Version,ConsumerRunningInfoFile")?;
    let (now_ms, mut states, mut outcome) = (Clock::new().now_ms(), BTreeMap::new(), Ok(()));
    for member in &members {
        let client = member.client_id.as_str();
        match ask(client).await {
            Ok(state) => {
                // The client chooses its id, and must not choose the directory.
                let path = format!("{now_ms}/{}", client.replace('/', "_"));
                save(path.as_ref(), (report(&state) + "\n").as_bytes())?;
                states.insert(client, state);
                print_foreign(&table.row_text(&[
                    &states.len(),
                    &client,
                    &version_name(member.version),
                    &path,
                ]))?;
            }
            // The others are still listed.
            Err(cause) => outcome = Err(cause),
        }
    }
    findings(&states, now_ms).iter().try_for_each(|line| print_foreign(line))?;
    outcome
}

fn report(state: &ConsumerRunningInfo) -> String {
    let title = |name| format!("\n\n#{name}#");
    let pair = |(key, value)| format!("{key:<40}: {value}");
    let head = |layout, last| Layout(layout).head_text(&format!("Topic,Broker Name,QID,{last}"));
    let row = |layout, queue: &MessageQueue, last: &dyn Display| {
        Layout(layout).row_text(&[&queue.topic, &queue.broker_name, &queue.queue_id, last])
    };
    let (wide, narrow) = ("%-64s  %-32s  %-4s  %-20s", "%-32s  %-32s  %-4s  %-20s");

    let mut lines = vec!["#Consumer Properties#".to_owned()];
    lines.extend(state.properties.iter().map(pair));
    lines.push(title("Consumer Subscription"));
    lines.extend(state.subscription_set.iter().zip(1..).map(|(one, number)| {
        let (topic, by_class, expression) = (&one.topic, one.class_filter_mode, &one.sub_string);
        format!("{number:03} Topic: {topic:<40} ClassFilter: {by_class:<8} SubExpression: {expression}")
    }));
    lines.extend([title("Consumer Offset"), head(wide, "Consumer Offset")]);
    lines.extend(state.mq_table.iter().map(|(queue, held)| row(narrow, queue, &held.commit_offset)));
    lines.extend([title("Consumer MQ Detail"), head(wide, "ProcessQueueInfo")]);
    lines.extend(state.mq_table.iter().map(|(queue, held)| row(wide, queue, &pulled(held))));
    lines.extend([title("Consumer Pop Detail"), head(narrow, "ProcessQueueInfo")]);
    lines.extend(state.mq_pop_table.iter().map(|(queue, held)| row(narrow, queue, &popped(held))));
    lines.push(title("Consumer RT&TPS"));
    let rates = "Topic,Pull RT,Pull TPS,Consume RT,ConsumeOK TPS,ConsumeFailed TPS,ConsumeFailedMsgsInHour";
    lines.push(Layout("%-64s  %14s %14s %14s %14s %18s %25s").head_text(rates));
    lines.extend(state.status_table.iter().map(|(topic, it)| {
        format!(
            "{topic:<32}  {:14.2} {:14.2} {:14.2} {:14.2} {:18.2} {:25}",
            it.pull_rt,
            it.pull_tps,
            it.consume_rt,
            it.consume_ok_tps,
            it.consume_failed_tps,
            it.consume_failed_msgs
        )
    }));
    lines.push(title("User Consume Info"));
    lines.extend(state.user_consumer_info.iter().map(pair));
    if let Some(stacks) = &state.jstack {
        lines.push(title("Consumer jstack"));
        lines.extend(stacks.lines().map(str::to_owned));
    }
    lines.join("\n")
}

fn pulled(held: &ProcessQueueInfo) -> String {
    let digits = |at_ms| java::millisecond(at_ms).replace(|one: char| !one.is_ascii_digit(), "");
    format!(
        "ProcessQueueInfo [commitOffset={}, cachedMsgMinOffset={}, cachedMsgMaxOffset={}, cachedMsgCount={}, \
         cachedMsgSizeInMiB={}, transactionMsgMinOffset={}, transactionMsgMaxOffset={}, transactionMsgCount={}, locked={}, \
         tryUnlockTimes={}, lastLockTimestamp={}, droped={}, lastPullTimestamp={}, lastConsumeTimestamp={}]",
        held.commit_offset,
        held.cached_msg_min_offset,
        held.cached_msg_max_offset,
        held.cached_msg_count,
        held.cached_msg_size_in_mib,
        held.transaction_msg_min_offset,
        held.transaction_msg_max_offset,
        held.transaction_msg_count,
        held.locked,
        held.try_unlock_times,
        digits(held.last_lock_timestamp),
        held.droped,
        digits(held.last_pull_timestamp),
        digits(held.last_consume_timestamp),
    )
}

fn popped(
    PopProcessQueueInfo { droped, last_pop_timestamp, wait_ack_count }: &PopProcessQueueInfo,
) -> String {
    format!(
        "PopProcessQueueInfo [waitAckCount:{wait_ack_count}, droped:{droped}, lastPopTimestamp:{last_pop_timestamp}]"
    )
}

/// Returns the lines below the table: whether push consumers subscribe alike, and which of their queues are stuck.
fn findings(states: &BTreeMap<&str, ConsumerRunningInfo>, now_ms: i64) -> Vec<String> {
    let Some(first) = states.values().next() else { return Vec::new() };
    let is_push = |state| property(state, "PROP_CONSUME_TYPE") == "CONSUME_PASSIVELY";
    let started_ms: i64 = property(first, "PROP_CONSUMER_START_TIMESTAMP").parse().unwrap_or(0);
    let differ = states.values().any(|state| subscriptions(state) != subscriptions(first));
    if differ && is_push(first) && started_ms < now_ms - STARTING_MS {
        return vec!["\n\nWARN: Different subscription in the same group of consumer!!!".to_owned()];
    }
    // Scripts look for the second line; Apache's tool checks nothing for it either.
    let mut lines = vec!["\n\nSame subscription in the same group of consumer\n\nRebalance OK".to_owned()];
    for (client, state) in states.iter().filter(|(_, state)| is_push(state)) {
        let is_orderly = property(state, "PROP_CONSUMEORDERLY") == "true";
        for (queue, held) in &state.mq_table {
            let idle_ms = now_ms.saturating_sub(held.last_consume_timestamp);
            let problem = if is_orderly && !held.locked {
                format!("can't lock for a while, {}ms", now_ms.saturating_sub(held.last_lock_timestamp))
            } else if is_orderly && held.droped && held.try_unlock_times > 0 {
                format!("unlock {} times, still failed", held.try_unlock_times)
            } else if !is_orderly && held.cached_msg_count > 0 && idle_ms > BLOCKED_MS {
                format!("can't consume for a while, maybe blocked, {idle_ms}ms")
            } else {
                continue;
            };
            let queue = java::queue(&queue.topic, &queue.broker_name, queue.queue_id);
            lines.push(format!("{client} {queue} {problem}"));
        }
    }
    lines
}

fn property<'a>(state: &'a ConsumerRunningInfo, name: &str) -> &'a str {
    state.properties.get(name).map_or("", String::as_str)
}

fn subscriptions(state: &ConsumerRunningInfo) -> BTreeSet<(&str, &str)> {
    state.subscription_set.iter().map(|one| (&*one.topic, &*one.sub_string)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use rmq_lite_protocol::wire::fastjson;

    /// Each finding has its cause, and those that depend on time come only after it.
    #[test]
    fn what_is_found() {
        let member = |orderly: bool, tag: &str, held: &str| {
            let text = format!(
                r#"{{"properties":{{"PROP_CONSUME_TYPE":"CONSUME_PASSIVELY","PROP_CONSUMEORDERLY":"{orderly}"}},
                "subscriptionSet":[{{"subString":"{tag}"}}],"mqTable":{{{{"queueId":0}}:{{{held}}}}}}}"#
            );
            fastjson::from_slice(text.as_bytes()).unwrap()
        };
        for (other, now_ms, end) in [
            (member(false, "paid", ""), STARTING_MS, "Rebalance OK"),
            (member(false, "paid", ""), STARTING_MS + 1, "consumer!!!"),
            (member(false, "*", r#""cachedMsgCount":1"#), BLOCKED_MS, "Rebalance OK"),
            (member(false, "*", r#""cachedMsgCount":1"#), BLOCKED_MS + 1, "maybe blocked, 60001ms"),
            (member(true, "*", ""), 5, "can't lock for a while, 5ms"),
            (
                member(true, "*", r#""locked":true,"droped":true,"tryUnlockTimes":2"#),
                5,
                "2 times, still failed",
            ),
        ] {
            let found = findings(&[("a", member(false, "*", "")), ("b", other)].into(), now_ms).concat();
            assert!(found.ends_with(end), "{found}");
        }
    }
}
