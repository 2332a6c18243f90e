//! Messages as gRPC clients have them, and as the store does. Mirrors `GrpcConverter`.

use std::borrow::Cow;
use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;
use digest::Digest as _;
use md5::Md5;

use super::checks;
use super::expansion::{INLINE_BYTES_MAX, aside};
use super::status::Failure;
use super::time::timestamp;
use super::v2::{self, Code, DigestType, Encoding, MessageType};
use crate::broker::name::DLQ_PREFIX;
use crate::joined::Joined;
use crate::wire::message::{MessageRecord, for_each_property, property_name, sys_flag, upper_hex};

/// Longest body that is decompressed for a client, in bytes.
const UNPACKED_BYTES_MAX: usize = 4 << 20;

/// Makes a client's message of a record; `topic` is the one that the client knows, if the record is a retry. `None` when
/// the record cannot be read.
pub(super) fn of_record(bytes: &Bytes, topic: Option<&str>) -> Option<v2::Message> {
    let record = MessageRecord::decode(bytes).ok()?;
    let mut message = v2::Message::default();
    let mut system = v2::SystemProperties {
        message_type: MessageType::Normal.into(),
        born_timestamp: Some(timestamp(record.born_timestamp)),
        store_timestamp: Some(timestamp(record.store_timestamp)),
        store_host: host(record.store_host),
        queue_id: record.queue_id,
        queue_offset: Some(record.queue_offset),
        delivery_attempt: Some(record.reconsume_times.saturating_add(1)),
        ..v2::SystemProperties::default()
    };
    let (mut dead_of, mut is_half) = ((None, None), false);
    for_each_property(record.properties, |name, value| {
        let (Ok(name), Ok(value)) = (std::str::from_utf8(name), std::str::from_utf8(value)) else { return };
        let owned = || value.to_owned();
        match name {
            "TAGS" => system.tag = Some(owned()),
            "KEYS" => {
                system.keys = value.split(' ').filter(|key| !key.is_empty()).map(str::to_owned).collect();
            }
            "UNIQ_KEY" => system.message_id = owned(),
            "TRAN_MSG" => is_half = value == "true",
            "__SHARDINGKEY" => {
                system.message_group = Some(owned());
                // Apache shows it among the user's properties, too, and there are programs that look there.
                message.user_properties.insert(name.to_owned(), owned());
            }
            property_name::PRIORITY => system.priority = value.parse().ok().filter(|priority| *priority >= 0),
            property_name::LITE_TOPIC => system.lite_topic = Some(owned()),
            "TRACE_CONTEXT" => system.trace_context = Some(owned()),
            "__BORNHOST" => system.born_host = owned(),
            "TIMER_DELIVER_MS" => system.delivery_timestamp = value.parse().ok().map(timestamp),
            "DELAY" | "TIMER_DELAY_SEC" | "TIMER_DELAY_MS" => system.message_type = MessageType::Delay.into(),
            "DLQ_ORIGIN_TOPIC" => dead_of.0 = Some(owned()),
            "RETRY_TOPIC" if dead_of.0.is_none() => dead_of.0 = Some(owned()),
            "DLQ_ORIGIN_MESSAGE_ID" => dead_of.1 = Some(owned()),
            name if checks::is_users(name) => {
                message.user_properties.insert(name.to_owned(), owned());
            }
            _ => {}
        }
    });
    if system.born_host.is_empty() {
        system.born_host = host(record.born_host);
    }
    if system.message_id.is_empty() {
        system.message_id = record.offset_message_id();
    }
    if is_half {
        system.message_type = MessageType::Transaction.into();
    } else if system.message_type() != MessageType::Delay {
        system.message_type = checks::message_type(&system).into();
    }
    if record.topic.starts_with(DLQ_PREFIX) {
        system.dead_letter_queue = Some(v2::DeadLetterQueue {
            topic: dead_of.0.unwrap_or_default(),
            message_id: dead_of.1.unwrap_or_else(|| system.message_id.clone()),
        });
    }
    let (body, encoding) = whole_body(bytes, &record);
    system.body_encoding = encoding.into();
    let checksum = md5(&body);
    system.body_digest = Some(v2::Digest { r#type: DigestType::Md5.into(), checksum });
    message.topic =
        Some(v2::Resource { name: topic.unwrap_or(record.topic).to_owned(), ..v2::Resource::default() });
    message.system_properties = Some(system);
    message.body = body;
    Some(message)
}

/// Turns a priority and a lite topic into user properties, as RocketMQ 5.3 delivers them.
pub(super) fn downgrade_to_5_3(message: &mut v2::Message) {
    let system = message.system_properties.get_or_insert_default();
    let priority = system.priority.take().map(|it| (property_name::PRIORITY.to_owned(), it.to_string()));
    let lite_topic = system.lite_topic.take().map(|it| (property_name::LITE_TOPIC.to_owned(), it));
    message.user_properties.extend(priority.into_iter().chain(lite_topic));
    if matches!(system.message_type(), MessageType::Priority | MessageType::Lite) {
        system.message_type = MessageType::Normal.into();
    }
}

/// Returns the body as the sender wrote it. Apache hands out compressed bodies and calls them all GZIP, which some clients
/// cannot read.
fn whole_body(bytes: &Bytes, record: &MessageRecord<'_>) -> (Bytes, Encoding) {
    if record.sys_flag & sys_flag::COMPRESSED == 0 {
        return (bytes.slice_ref(record.body), Encoding::Identity);
    }
    let mut unpacked = record.unpacked_body(INLINE_BYTES_MAX + 1);
    if unpacked.len() > INLINE_BYTES_MAX {
        unpacked = aside(|| record.unpacked_body(UNPACKED_BYTES_MAX + 1));
    }
    match unpacked {
        Cow::Owned(whole) if whole.len() <= UNPACKED_BYTES_MAX => (whole.into(), Encoding::Identity),
        // Another compression, which Java and Go recognize by its first bytes, or more than an answer may have.
        _ => (bytes.slice_ref(record.body), Encoding::Gzip),
    }
}

fn md5(body: &[u8]) -> String {
    upper_hex(&if body.len() > INLINE_BYTES_MAX { aside(|| Md5::digest(body)) } else { Md5::digest(body) })
}

/// Refuses a body that does not have the digest that came with it. Apache stores it unseen.
pub(super) fn check_digest(message: &v2::Message, digest: Option<&v2::Digest>) -> Result<(), Failure> {
    let Some(digest) = digest.filter(|digest| !digest.checksum.is_empty()) else { return Ok(()) };
    let is_right = match digest.r#type() {
        DigestType::Md5 => digest.checksum.eq_ignore_ascii_case(&md5(&message.body)),
        DigestType::Crc32 => {
            // Clients write it with leading zeros, without, or in decimal digits.
            let crc = crc32fast::hash(&message.body);
            u32::from_str_radix(&digest.checksum, 16) == Ok(crc) || digest.checksum.parse() == Ok(crc)
        }
        DigestType::Sha1 | DigestType::Unspecified => true,
    };
    if is_right {
        return Ok(());
    }
    Err(Failure::new(Code::MessageCorrupted, "the message body does not match its digest"))
}

fn host(address: SocketAddr) -> String {
    match address.ip().to_canonical() {
        IpAddr::V4(ip) => ip.octets().into_iter().fold(Joined::by('.'), Joined::number).finish(),
        IpAddr::V6(ip) => ip.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    use flate2::Compression;
    use flate2::read::ZlibEncoder;

    use super::*;
    use crate::broker::tests::kit::Kit;

    /// Repeats `work`, without yielding, until another task has run.
    async fn lets_others_run(work: impl Fn() + Send + 'static) -> bool {
        let working = tokio::spawn(async move {
            let has_run = Arc::new(AtomicBool::new(false));
            let flag = has_run.clone();
            tokio::spawn(async move { flag.store(true, Ordering::SeqCst) });
            (0..2_000).any(|_| {
                work();
                has_run.load(Ordering::SeqCst)
            })
        });
        working.await.unwrap()
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn a_large_body_holds_up_no_other_connection() {
        let large = Bytes::from(vec![b'x'; 16 * INLINE_BYTES_MAX]);
        let body = large.clone();
        assert!(lets_others_run(move || assert_eq!(md5(&body).len(), 32)).await);

        let mut packed = Vec::new();
        ZlibEncoder::new(&large[..], Compression::fast()).read_to_end(&mut packed).unwrap();
        let (packed, kit) = (Bytes::from(packed), Kit::start(&[]).await);
        kit.put("T", 0, &["small"], "");
        let stored = kit.records("T", 0, 1).await.remove(0);
        let unpack = move || {
            let mut record = MessageRecord::decode(&stored).unwrap();
            (record.body, record.sys_flag) = (&packed, sys_flag::COMPRESSED);
            assert!(whole_body(&packed, &record) == (large.clone(), Encoding::Identity));
        };
        assert!(lets_others_run(unpack).await);
    }

    #[test]
    fn a_host_has_no_port_and_no_ipv6_mapping() {
        let hosts = ["10.0.255.7:1", "[::ffff:10.0.255.7]:1", "[2001:db8::7]:1"];
        let hosts = hosts.map(|address| host(address.parse().unwrap()));
        assert_eq!(hosts, ["10.0.255.7", "10.0.255.7", "2001:db8::7"]);
    }
}
