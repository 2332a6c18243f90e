//! The calls of the gRPC floor with a store: what any server with Apache's protocol and files has to do for them.
//!
//! A send stores its message in queue 0. A receive reads the next messages of its topic, gives each an MD5 digest and a
//! receipt handle, and stores one record for all of them. An acknowledgement stores a record, too. Nothing is validated,
//! there is one group, and no message is delivered again.

use std::collections::HashMap;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use md5::{Digest as _, Md5};
use prost::Message as _;
use rmq_lite_bench_tools::store::{Message, Record, Store};
use rmq_lite_bench_tools::v2::{self, receive_message_response::Content};
use rmq_lite_bench_tools::{framed, push_framed, resource};
use tokio::sync::Semaphore;

use crate::{Failure, TIME, ok, take_batch};

/// Apache's topic for the records of receives and acknowledgements.
const REVIVE_TOPIC: &str = "rmq_sys_REVIVE_LOG_DefaultCluster";
/// As long as Apache's JSON for an acknowledgement.
const REVIVE_BODY: &[u8] = &[b'r'; 90];
const KEY_NAME: &[u8] = b"UNIQ_KEY\x01";

pub struct Stored {
    store: Store,
    backlogs: Mutex<HashMap<String, Arc<Backlog>>>,
}

/// The messages of a topic that were not received yet.
struct Backlog {
    /// One permit for each.
    count: Semaphore,
    first: AtomicU64,
}

impl Stored {
    pub fn create(directory: &Path) -> io::Result<Self> {
        Ok(Self { store: Store::create(directory)?, backlogs: Mutex::default() })
    }

    /// Returns the response, with its prefixes, to a request without a prefix.
    pub async fn serve(&self, method: &str, request: Bytes) -> Result<Bytes, Failure> {
        match method {
            "SendMessage" => self.send(v2::SendMessageRequest::decode(request)?),
            "ReceiveMessage" => self.receive(v2::ReceiveMessageRequest::decode(request)?).await,
            "AckMessage" => self.acknowledge(v2::AckMessageRequest::decode(request)?),
            _ => Err(format!("unknown method {method}").into()),
        }
    }

    fn backlog(&self, topic: &str) -> Arc<Backlog> {
        let mut backlogs = self.backlogs.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = backlogs.get(topic) {
            return known.clone();
        }
        let new = Arc::new(Backlog { count: Semaphore::new(0), first: AtomicU64::new(0) });
        backlogs.insert(topic.to_owned(), new.clone());
        new
    }

    fn send(&self, mut request: v2::SendMessageRequest) -> Result<Bytes, Failure> {
        let message = request.messages.pop().ok_or("no message")?;
        let topic = message.topic.ok_or("no topic")?.name;
        let message_id = message.system_properties.ok_or("no system properties")?.message_id;
        let key = message_id.as_bytes();
        let properties = &[KEY_NAME, key].concat();
        let offset =
            self.store.put(Message { topic: &topic, queue_id: 0, key, properties, body: &message.body })?;
        self.backlog(&topic).count.add_permits(1);
        let entry = v2::SendResultEntry {
            status: Some(ok()),
            transaction_id: message_id.clone(),
            message_id,
            offset: offset as i64,
            ..Default::default()
        };
        Ok(framed(&v2::SendMessageResponse { status: Some(ok()), entries: vec![entry] }))
    }

    async fn receive(&self, request: v2::ReceiveMessageRequest) -> Result<Bytes, Failure> {
        let topic = request.message_queue.and_then(|queue| queue.topic).ok_or("no topic")?.name;
        let backlog = self.backlog(&topic);
        let count = take_batch(&backlog.count, request.batch_size).await?;
        let first = backlog.first.fetch_add(count as u64, Ordering::Relaxed);
        self.put_revive_record()?;
        let mut response = Vec::with_capacity(count * 1_536);
        let mut push =
            |content| push_framed(&mut response, &v2::ReceiveMessageResponse { content: Some(content) });
        push(Content::Status(ok()));
        for offset in first..first + count as u64 {
            let mut message = self.store.read(&topic, offset, copy).ok_or("a message is missing")?;
            complete(&mut message, &topic, offset);
            push(Content::Message(message));
        }
        push(Content::DeliveryTimestamp(TIME));
        Ok(response.into())
    }

    fn acknowledge(&self, mut request: v2::AckMessageRequest) -> Result<Bytes, Failure> {
        let v2::AckMessageEntry { message_id, receipt_handle, .. } =
            request.entries.pop().ok_or("no entry")?;
        self.put_revive_record()?;
        let entry = v2::AckMessageResultEntry { message_id, receipt_handle, status: Some(ok()) };
        Ok(framed(&v2::AckMessageResponse { status: Some(ok()), entries: vec![entry] }))
    }

    fn put_revive_record(&self) -> io::Result<u64> {
        self.store.put(Message { topic: REVIVE_TOPIC, body: REVIVE_BODY, ..Message::default() })
    }
}

/// Copies the ID and the body, which is all that needs the store's lock.
fn copy(record: Record<'_>) -> v2::Message {
    let message_id = String::from_utf8_lossy(&record.properties[KEY_NAME.len()..]).into_owned();
    v2::Message {
        system_properties: Some(v2::SystemProperties { message_id, ..Default::default() }),
        body: Bytes::copy_from_slice(record.body),
        ..Default::default()
    }
}

fn complete(message: &mut v2::Message, topic: &str, offset: u64) {
    let checksum = format!("{:032X}", u128::from_be_bytes(Md5::digest(&message.body).into()));
    message.topic = resource(topic);
    message.system_properties = Some(v2::SystemProperties {
        body_digest: Some(v2::Digest { r#type: v2::DigestType::Md5.into(), checksum }),
        body_encoding: v2::Encoding::Identity.into(),
        message_type: v2::MessageType::Normal.into(),
        born_timestamp: Some(TIME),
        born_host: "bench".to_owned(),
        store_timestamp: Some(TIME),
        store_host: "127.0.0.1".to_owned(),
        receipt_handle: Some(format!("{offset} 1700000000000 3600000 0 0 broker-a 0 {offset} 1000000000")),
        queue_offset: Some(offset as i64),
        delivery_attempt: Some(1),
        ..message.system_properties.take().unwrap_or_default()
    });
}
