//! Removes unused queues and expired files on an administrator's request.
//!
//! Flows in: CLEAN_EXPIRED_CONSUMEQUEUE (306), CLEAN_UNUSED_TOPIC (316), DELETE_EXPIRED_COMMITLOG (329). The work is
//! done on a thread that may block and answered when it is done. Mirrors these parts of `AdminBrokerProcessor`.

use std::sync::Arc;

use super::Broker;
use crate::remoting::{Call, Outcome};
use crate::wire::command::Reply;
use crate::wire::fields::NoHeader;

/// CLEAN_EXPIRED_CONSUMEQUEUE (306): removes queues whose messages are all gone.
pub(super) fn clean_expired_consume_queue(broker: &Arc<Broker>, _: Call<NoHeader>) -> Outcome {
    let broker = broker.clone();
    Outcome::blocking(move || {
        let mut removed =
            broker.store.clean_expired_consume_queues(&|topic| broker.topics.is_system(topic))?;
        if !broker.is_slave() {
            let all = broker.store.lmq_page("", None, usize::MAX).into_iter();
            let empty = all.filter(|lmq| lmq.min_offset == lmq.max_offset);
            removed += broker
                .delete_lmqs(&empty.map(|lmq| (lmq.name, Some(lmq.max_offset))).collect::<Vec<_>>())?
                .len();
        }
        tracing::info!(removed, "deleted empty consume queues");
        Ok(Reply::success())
    })
}

/// CLEAN_UNUSED_TOPIC (316): removes the queues of topics that do not exist.
pub(super) fn clean_unused_topic(broker: &Arc<Broker>, _: Call<NoHeader>) -> Outcome {
    let broker = broker.clone();
    Outcome::blocking(move || {
        for (topic, _) in broker.store.topics_with_queues() {
            if broker.topics.get(&topic).is_none() && !broker.topics.is_system(&topic) {
                tracing::info!(%topic, "deleted the queues of a topic that does not exist");
                broker.store.delete_topic(&topic)?;
            }
        }
        Ok(Reply::success())
    })
}

/// DELETE_EXPIRED_COMMITLOG (329): deletes expired files at once, whatever `deleteWhen` says.
pub(super) fn delete_expired_commit_log(broker: &Arc<Broker>, _: Call<NoHeader>) -> Outcome {
    let broker = broker.clone();
    Outcome::blocking(move || {
        let mut deleted = broker.store.delete_expired_files_now()?;
        while deleted < broker.store.options().delete_file_batch_max {
            // The compaction task may be the one that releases the file.
            let is_released = broker.release_oldest_log_file();
            let more = broker.store.delete_expired_files_now()?;
            if more == 0 && !is_released {
                break;
            }
            deleted += more;
        }
        tracing::info!(deleted, "deleted expired commit log files");
        Ok(Reply::success())
    })
}

#[cfg(test)]
mod tests {
    use crate::broker::tests::kit::Kit;
    use crate::wire::code::request;

    /// Cleaning removes the queues of deleted topics and leaves those that are in use.
    #[tokio::test]
    async fn cleaning() {
        let kit = Kit::start(&[]).await;
        let mut client = kit.client().await;
        for topic in ["Kept", "Orphan"] {
            kit.broker.topics.create_in_send("TBW102", topic, 1).unwrap();
            kit.put(topic, 0, &["a"], "");
        }
        kit.put("SCHEDULE_TOPIC_XXXX", 0, &["a"], "");
        kit.broker.topics.delete("Orphan").unwrap();
        for code in [
            request::CLEAN_UNUSED_TOPIC,
            request::CLEAN_EXPIRED_CONSUMEQUEUE,
            request::DELETE_EXPIRED_COMMITLOG,
        ] {
            assert_eq!(client.call(code, &[], "").await.code, 0, "{code}");
        }
        let topics = kit.broker.store.topics_with_queues();
        let mut topics: Vec<&str> = topics.iter().map(|(topic, _)| &**topic).collect();
        topics.sort_unstable();
        assert_eq!(topics, ["Kept", "SCHEDULE_TOPIC_XXXX"]);
    }
}
