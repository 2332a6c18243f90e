//! Finds messages that were delivered at once, because an advanced clock had passed the time that their producer asked for.

use std::collections::VecDeque;

use parking_lot::Mutex;
use rmq_lite_text::coded;
use serde_json::json;

use super::{Look, OF_A_KIND_MAX, Symptom, subject};
use crate::broker::Broker;
use crate::broker::name::is_group_topic;

/// The latest topics with such a message, oldest first.
#[derive(Default)]
pub(super) struct Records(Mutex<VecDeque<PassedTime>>);

#[derive(Clone)]
struct PassedTime {
    topic: String,
    /// The clock's lead when the message was sent.
    ahead_ms: i64,
    /// Whether the clock was reset since. A test's teardown does that, so the record may still explain a failure.
    is_remedied: bool,
}

impl Records {
    pub(super) fn clear(&self) {
        self.0.lock().clear();
    }
}

impl Broker {
    /// Drops the record of a topic.
    pub(in crate::broker) fn forget_passed_delivery_time(&self, topic: &str) {
        self.doctor.past_delays.0.lock().retain(|known| known.topic != topic);
    }

    /// Keeps the records only for the reports of failed tests.
    pub(in crate::broker) fn passed_delivery_times_were_remedied(&self) {
        self.doctor.past_delays.0.lock().iter_mut().for_each(|known| known.is_remedied = true);
    }

    /// Notes a message whose delivery time has passed, if it has passed only by the server's clock.
    pub(in crate::broker) fn delivery_time_passed(&self, topic: &str, deliver_ms: i64) {
        let ahead_ms = self.clock.skew_ms();
        // The broker's own timers, such as the ends of invisible times, are set by its clock.
        let is_own = || self.topics.is_system(topic) || is_group_topic(topic);
        if ahead_ms <= 0 || deliver_ms <= self.clock.unskewed_ms() || is_own() {
            return;
        }
        let mut topics = self.doctor.past_delays.0.lock();
        topics.retain(|known| known.topic != topic);
        if topics.len() == OF_A_KIND_MAX {
            topics.pop_front();
        }
        topics.push_back(PassedTime { topic: topic.to_owned(), ahead_ms, is_remedied: false });
    }
}

pub(super) fn delivery_time_passed(look: &Look<'_>) -> Vec<Symptom> {
    let found = |PassedTime { topic, ahead_ms, .. }: &PassedTime| Symptom {
        subject: subject::topic(topic),
        detail: coded!(
            "delivery-time-passed",
            "a scheduled message for topic \"{topic}\" was already due when it was sent: the server's clock was {ahead} ahead of the \
             machine's, and had passed its delivery time",
            topic,
            ahead = format!("{:#}", jiff::SignedDuration::from_millis(*ahead_ms))
        ),
        remedy: coded!(
            "remedy-reset-clock",
            "run `rmq-lite clock reset` or reset the server before sending, or compute the delivery time from the server's clock"
        ),
        evidence: json!({"topic": topic, "ahead_ms": ahead_ms}),
    };
    let topics = look.broker.doctor.past_delays.0.lock().clone();
    let counts =
        |it: &&PassedTime| (look.is_over || !it.is_remedied) && look.broker.topics.get(&it.topic).is_some();
    topics.iter().rev().filter(counts).map(found).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::broker::tests::kit::Kit;
    use crate::wire::code::request;

    #[tokio::test]
    async fn only_a_time_that_the_advanced_clock_has_passed_is_reported() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        kit.clock.travel(Duration::from_secs(3_600));
        for (topic, minutes, is_reported) in
            [("past", -1, false), ("overtaken", 30, true), ("future", 90, false)]
        {
            let properties =
                format!("TIMER_DELIVER_MS\u{1}{}\u{2}", kit.clock.unskewed_ms() + minutes * 60_000);
            assert_eq!(client.send_message(topic, 0, "body", &properties).await.code, 0);
            let findings = kit.broker.diagnose(Some(topic), None).without_notes().findings;
            let ids: Vec<_> = findings.iter().map(|coded| coded.finding.id).collect();
            assert_eq!(ids, Vec::from_iter(is_reported.then_some("delivery-time-passed")), "{topic}");
        }
    }

    #[tokio::test]
    async fn the_finding_ends_with_its_topic_or_a_clock_reset() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        kit.clock.travel(Duration::from_secs(3_600));
        let properties = format!("TIMER_DELIVER_MS\u{1}{}\u{2}", kit.clock.unskewed_ms() + 1_800_000);
        for topic in ["deleted", "kept"] {
            assert_eq!(client.send_message(topic, 0, "body", &properties).await.code, 0);
        }
        let subjects = || {
            let findings = kit.broker.diagnose(None, None).without_notes().findings;
            findings.into_iter().map(|coded| coded.finding.subject).collect::<Vec<_>>()
        };
        assert_eq!(client.call(request::DELETE_TOPIC_IN_BROKER, &[("topic", "deleted")], "").await.code, 0);
        assert_eq!(client.send_message("deleted", 0, "body", "").await.code, 0);
        assert_eq!(subjects(), ["topic kept"]);
        kit.clock.return_to(0);
        kit.broker.clock_was_set_back();
        assert_eq!(subjects(), [""; 0]);
        let at_the_end = kit.broker.findings_at_the_end();
        let passed = at_the_end.iter().filter(|finding| finding.id == "delivery-time-passed");
        assert_eq!(passed.map(|finding| &*finding.subject).collect::<Vec<_>>(), ["topic kept"]);
    }

    #[tokio::test]
    async fn relative_delays_and_invisible_times_are_not_reported() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        kit.clock.travel(Duration::from_secs(3_600));
        assert_eq!(client.send_message("T", 0, "body", "TIMER_DELAY_MS\u{1}0\u{2}").await.code, 0);
        let born_ms = kit.clock.now_ms().to_string();
        let pop = [
            ("consumerGroup", "g"),
            ("topic", "T"),
            ("queueId", "-1"),
            ("maxMsgNums", "1"),
            ("invisibleTime", "100"),
            ("pollTime", "0"),
            ("bornTime", &born_ms),
            ("initMode", "0"),
        ];
        assert_eq!(client.call(request::POP_MESSAGE, &pop, "").await.code, 0);
        assert!(kit.broker.doctor.past_delays.0.lock().is_empty());
    }
}
