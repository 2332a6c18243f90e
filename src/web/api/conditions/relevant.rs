//! Keeps the traffic of other tests from waking a waiting request, which would check all its messages again.

use super::PAUSES;
use crate::broker::event::{Names, News, Subscription};

/// Says whether an event may matter to a request about some topics, and about one group or all.
pub(in crate::web::api) fn concerns(
    names: &Names,
    group: Option<&str>,
    is_topic: &dyn Fn(&str) -> bool,
) -> bool {
    // Retry, dead-letter and lite topics hold the messages of other topics.
    (names.group.is_empty() || group.is_none_or(|group| *group == *names.group))
        && (names.topic.is_empty() || names.topic.starts_with('%') || is_topic(&names.topic))
}

/// Resolves shortly after a relevant or missed event. A caller that drops the future must check again, too.
pub(in crate::web::api) async fn next_relevant(
    events: &mut Subscription,
    is_relevant: &(dyn Fn(&Names) -> bool + Sync),
) {
    let matters = |news: News| news.missed > 0 || news.events.iter().any(|(_, names)| is_relevant(names));
    loop {
        let first = events.next().await;
        // Events come in bursts, and one check covers a whole burst.
        tokio::time::sleep(PAUSES.0).await;
        if matters(first) || events.read().is_some_and(matters) {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::broker::tests::kit::Kit;
    use crate::wire::code::request;

    #[tokio::test]
    async fn only_own_events_wake_a_request() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        let is_relevant = |names: &Names| concerns(names, Some("g"), &|topic| topic == "T");
        for (group, topic, wakes) in
            [("g", "T", true), ("h", "T", false), ("g", "U", false), ("g", "%RETRY%g", true)]
        {
            client.join("c", group, topic).await;
            assert_eq!(client.send_message(topic, 0, "m", "").await.code, 0);
            let mut events = kit.broker.subscribe();
            let fields =
                [("consumerGroup", group), ("topic", topic), ("queueId", "0"), ("commitOffset", "1")];
            assert_eq!(client.call(request::UPDATE_CONSUMER_OFFSET, &fields, "").await.code, 0);
            tokio::time::pause();
            let woken =
                tokio::time::timeout(Duration::from_secs(1), next_relevant(&mut events, &is_relevant)).await;
            tokio::time::resume();
            assert_eq!(woken.is_ok(), wakes, "{group} {topic}");
        }
    }
}
