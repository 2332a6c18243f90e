//! The rules for sending messages.

use rmq_lite_client::message::NewMessage;
use rmq_lite_protocol::message_type::is_compacted;
use rmq_lite_text::{coded, document};
use serde_json::json;

use super::Admin;
use crate::backend::{Access, PreparedMessage};
use crate::missing_brokers::require_brokers;
use crate::model::{SentMessage, SentMessages};
use crate::problem::Problem;

/// The most messages of one request.
const MESSAGES_MAX: usize = 1_000;

/// Parses one message or a list of them, in JSON, JSON Lines or YAML.
pub fn parse_messages(body: &[u8]) -> Result<Vec<NewMessage>, Problem> {
    if body.trim_ascii().is_empty() {
        return Err(Problem::bad_request(coded!(
            "messages-missing",
            "the request body is empty; send a message with `topic` and `body`"
        )));
    }
    let nodes = document::items(body, &["messages"])?;
    if nodes.len() > MESSAGES_MAX {
        let text = coded!(
            "too-many-messages",
            "the request has {count} messages; the limit is {max}",
            count = nodes.len(),
            max = MESSAGES_MAX
        );
        return Err(Problem::bad_request(text));
    }
    let defaults = NewMessage::default();
    nodes.into_iter().map(|node| Ok(NewMessage::read(node, &defaults)?)).collect()
}

impl Admin {
    /// Sends messages in order until one is rejected; the problem then lists those that were `sent`. Nothing is sent if one
    /// of them is invalid.
    pub async fn send(&self, messages: &[NewMessage]) -> Result<SentMessages, Problem> {
        for message in messages {
            self.backend.watch(&message.topic);
        }
        let view = self.backend.view(Access::Fresh).await?;
        let mut prepared = Vec::with_capacity(messages.len());
        for message in messages {
            self.backend.check_message(message)?;
            let queues = view.writable_queues(&message.topic);
            let request = message.request(queues, view.born_ms());
            let (mut header, body) = request.map_err(|text| document::Error::new(message.line, text))?;
            if header.queue_id < 0
                && view.topic(&message.topic).is_some_and(|it| is_compacted(&it.configs[0]))
            {
                header.queue_id = message.queue_by_keys(queues).unwrap_or(-1);
            }
            // Without one of its brokers, a topic would be created again, or a key would move to another queue.
            if header.queue_id >= 0 || view.topic(&message.topic).is_none() {
                require_brokers(&*view, Some(&message.topic))?;
            }
            prepared.push(PreparedMessage { header, body, commit: message.decision() });
        }
        let mut sent = Vec::with_capacity(messages.len());
        for (prepared, message) in prepared.into_iter().zip(messages) {
            let id = prepared.id();
            match self.backend.send(prepared).await {
                Ok(queue_offset) => sent.push(SentMessage { id, topic: message.topic.clone(), queue_offset }),
                Err(mut problem) => {
                    if messages.len() > 1 {
                        problem =
                            Problem::new(problem.status(), problem.text().clone().at_line(message.line));
                    }
                    return Err(problem.with("sent", json!(sent)));
                }
            }
        }
        Ok(SentMessages { messages: sent })
    }
}
