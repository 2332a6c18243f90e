//! Pages of the lite topics of a parent topic, for the HTTP API and for the terminal commands.

use std::collections::BTreeMap;

use rmq_lite_admin::model::{LiteReader, LiteTopic, LiteTopics, LiteTopicsQuery, LiteTopicsRequest};
use rmq_lite_protocol::extension::progress::LITE_TOPICS_KEY;
use rmq_lite_protocol::lite::lmq_name;

use crate::broker::Broker;

impl Broker {
    pub(in crate::broker) fn has_lite_topics(&self, parent: &str) -> bool {
        self.store.lmq_count() > 0 && !self.store.lmq_page(&lmq_name(parent, ""), None, 1).is_empty()
    }

    /// Returns one page. Only the names of the other lite topics are read. May block.
    pub(crate) fn page_of_lite_topics(&self, parent: &str, query: &LiteTopicsQuery) -> LiteTopics {
        let names = self.lite_topic_names(parent);
        let (page, matches, has_more) = query.select(&mut names.iter().map(|name| &**name));
        let describe = |name: &&str| {
            let view = self.lite_topic(parent, name);
            let groups = view.groups.into_iter().map(|mut progress| {
                progress.subscribers.truncate(LiteReader::SUBSCRIBERS_MAX);
                LiteReader {
                    group: progress.group,
                    committed: progress.offset,
                    lag: progress.lag,
                    // A slave does not see deliveries.
                    in_flight: (!self.is_slave()).then_some(progress.in_flight),
                    subscribers: progress.subscribers,
                }
            });
            LiteTopic {
                name: view.name,
                min_offset: view.min_offset,
                max_offset: view.max_offset,
                last_stored_ms: view.last_store_ms,
                groups: groups.collect(),
                broker_name: None,
            }
        };
        LiteTopics {
            total: names.len(),
            matches,
            lite_topics: page.iter().map(describe).collect(),
            next: page.last().filter(|_| has_more).map(|name| (*name).to_owned()),
            partial: false,
        }
    }

    /// Adds the page that a [`LiteTopicsRequest`] names to a response's table; nothing if the request is malformed. May block.
    pub(in crate::broker) fn add_page_of_lite_topics(
        &self,
        request: &str,
        table: &mut BTreeMap<String, String>,
    ) {
        let page = serde_json::from_str(request).and_then(|LiteTopicsRequest { topic, query }| {
            serde_json::to_string(&self.page_of_lite_topics(&topic, &query))
        });
        table.extend(page.map(|page| (LITE_TOPICS_KEY.to_owned(), page)));
    }
}
