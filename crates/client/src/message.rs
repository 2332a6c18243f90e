//! [`NewMessage`]: the one message format of `POST /messages`, `send --json-lines` and seed files.
//!
//! In comes a [`Node`] of a document; out comes the request that a producer would send. `docs/files.md` lists the fields.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;

use rmq_lite_protocol::dead_letter::properties_of_resent;
use rmq_lite_protocol::message_type::{LITE_TOPIC_BYTES_MAX, consistent_hash, is_lite_topic_name};
use rmq_lite_protocol::name::{AUTO_CREATE_TOPIC, check_kept_topic};
use rmq_lite_protocol::wire::header::send::SendMessageRequestHeader;
use rmq_lite_protocol::wire::message::{
    NAME_VALUE_SEPARATOR, PROPERTY_SEPARATOR, append_property, java_string_hash, property_name, sys_flag,
};
use rmq_lite_system::clock::parse_duration;
use rmq_lite_text::document::{Content, Error, Fields, Node, same_name, shown};
use rmq_lite_text::{CodedText, coded};

/// Queues of a topic that its first message creates.
pub const NEW_TOPIC_QUEUES: i32 = 4;
/// The producer group of these messages.
pub const GROUP: &str = "rmq-lite-http";
/// The fields, each with its aliases.
const FIELDS: [&[&str]; 13] = [
    &["topic"],
    &["body", "text"],
    &["body_encoding"],
    &["tag", "tags"],
    &["keys", "key"],
    &["properties"],
    &["delay"],
    &["deliver_at"],
    &["sharding_key", "message_group", "order_key", "grpc_message_group"],
    &["queue_id", "queue"],
    &["transaction"],
    &["priority"],
    &["lite_topic"],
];
/// The fields of a printed message that a copy of it has too.
const COPIED: [&str; 6] = ["topic", "body", "body_encoding", "tag", "keys", "properties"];
/// Properties that are set by a field, and that field.
const WITH_FIELD: [(&str, Option<&str>); 8] = [
    (property_name::KEYS, Some("keys")),
    (property_name::PGROUP, Some("transaction")),
    (property_name::SHARDING_KEY, Some("sharding_key")),
    (property_name::TAGS, Some("tag")),
    (property_name::TIMER_DELAY_MS, Some("delay")),
    (property_name::TIMER_DELIVER_MS, Some("deliver_at")),
    (property_name::TRAN_MSG, Some("transaction")),
    (property_name::UNIQ_KEY, None),
];

/// A message to send.
#[derive(Clone, Debug, Default)]
pub struct NewMessage {
    /// The line on which it starts; 0 if it comes from flags.
    pub line: usize,
    pub topic: String,
    pub body: Bytes,
    pub tag: Option<String>,
    pub keys: Vec<String>,
    pub properties: BTreeMap<String, String>,
    pub delay: Option<Duration>,
    pub deliver_at_ms: Option<i64>,
    /// Messages with the same one are in one queue.
    pub sharding_key: Option<String>,
    /// Whether `sharding_key` selects the queue as a gRPC producer's message group does.
    pub is_grpc_group: bool,
    pub queue_id: Option<i32>,
    pub transaction: Option<Decision>,
    pub priority: Option<i32>,
    /// The lite topic inside `topic`.
    pub lite_topic: Option<String>,
}

/// How a transaction is decided right after its half message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    Commit,
    Rollback,
    Pending,
}

impl Decision {
    pub const WORDS: [(&str, Self); 3] =
        [("commit", Self::Commit), ("rollback", Self::Rollback), ("pending", Self::Pending)];
}

/// Reads a time with its zone, as milliseconds since 1970.
pub fn parse_time_ms(text: &str) -> Result<i64, CodedText> {
    let time = text.trim().parse::<jiff::Timestamp>();
    time.map(jiff::Timestamp::as_millisecond)
        .map_err(|_| coded!("value-timestamp", "a timestamp with a time zone, such as 2027-01-01T00:00:00Z"))
}

/// Returns a required field that names a topic or a group; `validate` has the broker's rule for it.
pub fn valid_name<E: Into<CodedText>>(
    fields: &Fields<'_>,
    field: &str,
    validate: fn(&str) -> Result<(), E>,
) -> Result<String, Error> {
    let node = fields.required(field)?;
    let name = node.text(field)?;
    validate(name).map_err(E::into).map_err(|rule| {
        node.error(coded!(
            "field-name-invalid",
            "`{field}` is \"{name}\": {rule}",
            field,
            name = shown(name),
            rule
        ))
    })?;
    Ok(name.to_owned())
}

impl NewMessage {
    /// Reads a message. A field that it leaves out has the value in `defaults`; a topic there is the only one allowed.
    ///
    /// A message as `tail --json` or `GET /messages` prints it is read as a copy, without its ID, position, state and delay.
    pub fn read(mut node: Node, defaults: &Self) -> Result<Self, Error> {
        let is_printed = node.get("offset_id").is_some();
        if is_printed {
            node.take_fields(|name| !COPIED.contains(&name));
        }
        for kind in node.take_fields(|name| same_name(name, "kind")) {
            kind.value.word("kind", &[("message", ())])?;
        }
        let fields = node.fields(coded!("value-message", "a message"), &FIELDS)?;
        let mut message = Self { line: node.line, ..defaults.clone() };
        if defaults.topic.is_empty() {
            message.topic = valid_name(&fields, "topic", check_kept_topic)?;
        } else if let Some(topic) = fields.get("topic")
            && !is_printed
            && topic.text("topic")? != defaults.topic
        {
            return Err(topic.expected(
                "topic",
                coded!(
                    "value-command-topic",
                    "the command's topic \"{topic}\", or no `topic`",
                    topic = defaults.topic
                ),
            ));
        }
        message.body = body(&fields)?;
        message.read_optional(&fields)?;
        if fields.has("sharding_key") {
            message.is_grpc_group = node.get("grpc_message_group").is_some_and(|value| !value.is_null());
        }
        if is_printed {
            let sharding_key = message.properties.remove(property_name::SHARDING_KEY);
            message.sharding_key = sharding_key.or(message.sharding_key);
            let priority = message.properties.remove(property_name::PRIORITY);
            let priority = priority.and_then(|text| text.parse().ok()).filter(|priority| *priority >= 0);
            message.priority = priority.or(message.priority);
            message.lite_topic = message.properties.remove(property_name::LITE_TOPIC).or(message.lite_topic);
            message.properties.retain(|name, _| is_copied(name));
        }
        message.properties_text().map_err(|text| node.error(text))?;
        Ok(message)
    }

    /// Reads one message that a program has put together.
    pub fn from_json(message: &serde_json::Value) -> Result<Self, Error> {
        let mut nodes = rmq_lite_text::document::items(message.to_string().as_bytes(), &[])?;
        Self::read(nodes.pop().expect("an object is one item"), &Self::default())
    }

    fn read_optional(&mut self, fields: &Fields<'_>) -> Result<(), Error> {
        if fields.has("tag") {
            self.tag = fields.get("tag").map(tag).transpose()?;
        }
        if fields.has("keys") {
            self.keys = fields.get("keys").map(keys).transpose()?.unwrap_or_default();
        }
        if fields.has("properties") {
            self.properties = fields.get("properties").map(properties).transpose()?.unwrap_or_default();
        }
        if fields.has("delay") {
            self.delay = fields.get("delay").map(delay).transpose()?;
        }
        if fields.has("deliver_at") {
            let read = |node: &Node| {
                parse_time_ms(node.text("deliver_at")?)
                    .map_err(|expected| node.expected("deliver_at", expected))
            };
            self.deliver_at_ms = fields.get("deliver_at").map(read).transpose()?;
        }
        if fields.has("sharding_key") {
            self.sharding_key = fields.text("sharding_key")?;
        }
        if fields.has("transaction") {
            self.transaction = fields.word("transaction", &Decision::WORDS)?;
        }
        if fields.has("priority") {
            self.priority = fields.whole_number("priority", 0..=i32::MAX)?;
        }
        if fields.has("lite_topic") {
            self.lite_topic = fields.text("lite_topic")?;
        }
        self.queue_id = fields.whole_number("queue_id", 0..=i32::MAX)?;
        Ok(())
    }

    /// Says whether it is sent in a transaction.
    pub fn is_transactional(&self) -> bool {
        self.transaction.is_some()
    }

    /// Says whether it is delivered later than it is sent.
    pub fn is_delayed(&self) -> bool {
        let is_positive = |name| {
            self.properties.get(name).and_then(|text| text.parse::<i64>().ok()).is_some_and(|it| it > 0)
        };
        self.delay.is_some()
            || self.deliver_at_ms.is_some()
            || [property_name::DELAY, property_name::TIMER_DELAY_SEC].into_iter().any(is_positive)
    }

    /// Returns whether its transaction is committed, or rolled back, at once; `None` if it has none, or stays open.
    pub fn decision(&self) -> Option<bool> {
        match self.transaction? {
            Decision::Commit => Some(true),
            Decision::Rollback => Some(false),
            Decision::Pending => None,
        }
    }

    /// Returns its queue in a topic with so many queues; `None` if any will do.
    pub fn queue(&self, queues: i32) -> Result<Option<i32>, CodedText> {
        match self.queue_id {
            Some(queue_id) if queue_id >= queues => Err(coded!(
                "queue-id-too-large",
                "`queue_id` is {queue_id}, but topic \"{topic}\" has {queues} queues, numbered from 0; \
                 choose one of them or add queues",
                queue_id,
                topic = shown(&self.topic),
                queues
            )),
            Some(queue_id) => Ok(Some(queue_id)),
            None => {
                // As Apache's proxy does for gRPC producers.
                let by_name = |name: &String| consistent_hash(java_string_hash(name), queues.max(1));
                let by_key = |key| if self.is_grpc_group { by_name(key) } else { queue_of_key(key, queues) };
                Ok(self.sharding_key.as_ref().map(by_key).or_else(|| self.lite_topic.as_ref().map(by_name)))
            }
        }
    }

    /// Returns its queue in a compacted topic, where a message replaces only those with its keys in the same queue.
    pub fn queue_by_keys(&self, queues: i32) -> Option<i32> {
        (!self.keys.is_empty()).then(|| queue_of_key(&self.keys.join(" "), queues))
    }

    /// Rejects a priority or a lite topic that the broker would ignore, or that no consumer could subscribe to.
    fn check_type(&self) -> Result<(), CodedText> {
        if let Some(name) = self.lite_topic.as_ref().filter(|name| !is_lite_topic_name(name)) {
            return Err(lite_topic_invalid(name));
        }
        let fields = [
            ("priority", self.priority.is_some()),
            ("lite_topic", self.lite_topic.is_some()),
            ("delay", self.delay.is_some()),
            ("deliver_at", self.deliver_at_ms.is_some()),
            ("sharding_key", self.sharding_key.is_some()),
            ("transaction", self.transaction.is_some()),
        ];
        let mut given = fields.into_iter().filter(|(_, is_given)| *is_given).map(|(field, _)| field);
        match (given.next(), given.next()) {
            (Some(first @ ("priority" | "lite_topic")), Some(second)) => Err(coded!(
                "message-types-conflict",
                "a message cannot have both `{first}` and `{second}`; remove one",
                first,
                second
            )),
            (Some("priority"), None) if self.queue_id.is_some() => Err(coded!(
                "priority-selects-queue",
                "a message's `priority` selects its queue; remove `queue_id`"
            )),
            _ => Ok(()),
        }
    }

    /// Makes header and body of the request, for a topic with so many queues; the error is one line for a person.
    pub fn request(&self, queues: i32, now_ms: i64) -> Result<(SendMessageRequestHeader, Bytes), CodedText> {
        let header = SendMessageRequestHeader {
            producer_group: GROUP.into(),
            topic: self.topic.as_str().into(),
            default_topic: AUTO_CREATE_TOPIC.into(),
            default_topic_queue_nums: NEW_TOPIC_QUEUES,
            queue_id: self.queue(queues)?.unwrap_or(-1),
            sys_flag: if self.transaction.is_some() { sys_flag::TRANSACTION_PREPARED } else { 0 },
            born_timestamp: now_ms,
            flag: 0,
            properties: Some(self.properties_text()?.into()),
            reconsume_times: Some(0),
            unit_mode: None,
            max_reconsume_times: None,
            batch: None,
            broker_name: None,
        };
        Ok((header, self.body.clone()))
    }

    /// Returns all its properties as they are sent, with a new message ID.
    pub fn properties_text(&self) -> Result<String, CodedText> {
        self.check_type()?;
        let mut text = String::new();
        let mut add = |name: &str, value: &str| {
            if name.is_empty()
                || [name, value].iter().any(|it| it.contains([NAME_VALUE_SEPARATOR, PROPERTY_SEPARATOR]))
            {
                return Err(coded!(
                    "property-malformed",
                    "property \"{name}\" has an empty name or contains a separator character (U+0001 or U+0002)",
                    name = shown(name)
                ));
            }
            append_property(&mut text, name, value);
            Ok(())
        };
        add(property_name::UNIQ_KEY, &format!("{:032X}", fastrand::u128(..)))?;
        if let Some(tag) = &self.tag {
            add(property_name::TAGS, tag)?;
        }
        if !self.keys.is_empty() {
            add(property_name::KEYS, &self.keys.join(" "))?;
        }
        if let Some(delay) = self.delay {
            add(property_name::TIMER_DELAY_MS, &delay.as_millis().to_string())?;
        }
        if let Some(at_ms) = self.deliver_at_ms {
            add(property_name::TIMER_DELIVER_MS, &at_ms.to_string())?;
        }
        if let Some(key) = &self.sharding_key {
            add(property_name::SHARDING_KEY, key)?;
        }
        if self.transaction.is_some() {
            add(property_name::TRAN_MSG, "true")?;
            add(property_name::PGROUP, GROUP)?;
        }
        let priority = self.priority.map(|priority| priority.to_string());
        let typed = [(property_name::PRIORITY, &priority), (property_name::LITE_TOPIC, &self.lite_topic)];
        for (name, value) in typed {
            if let Some(value) = value {
                add(name, value)?;
            }
        }
        for (name, value) in &self.properties {
            if typed.iter().any(|(property, value)| property == name && value.is_some()) {
                continue;
            }
            match WITH_FIELD.iter().find(|(property, _)| property == name) {
                Some((_, Some(field))) => {
                    return Err(coded!(
                        "property-has-field",
                        "property \"{name}\" cannot be set directly; use the field `{field}`",
                        name,
                        field
                    ));
                }
                Some((_, None)) => {
                    return Err(coded!(
                        "property-reserved",
                        "property \"{name}\" is set by the server; remove it",
                        name
                    ));
                }
                None => add(name, value)?,
            }
        }
        Ok(text)
    }
}

/// Says why a text cannot be the name of a lite topic.
pub fn lite_topic_invalid(name: &str) -> CodedText {
    coded!(
        "lite-topic-name-invalid",
        "lite topic \"{name}\" is not a valid name; use 1 to {max} letters, digits, `_` and `-`",
        name = shown(name),
        max = LITE_TOPIC_BYTES_MAX
    )
}

/// As Java's `SelectMessageQueueByHash`.
fn queue_of_key(key: &str, queues: i32) -> i32 {
    (java_string_hash(key) % queues.max(1)).abs()
}

/// Says whether a copy of a message has this property: the user's do, those of its delivery do not.
fn is_copied(name: &str) -> bool {
    let mut alone = String::new();
    append_property(&mut alone, name, "x");
    ![property_name::INNER_MULTI_DISPATCH, property_name::INNER_MULTI_QUEUE_OFFSET].contains(&name)
        && WITH_FIELD.iter().all(|(property, _)| *property != name)
        && !properties_of_resent(&alone).is_empty()
}

fn body(fields: &Fields<'_>) -> Result<Bytes, Error> {
    let node = fields.required("body")?;
    if fields.word("body_encoding", &[("text", false), ("base64", true)])? == Some(true) {
        let digits: String = node.text("body")?.split_ascii_whitespace().collect();
        let expected = |_| {
            node.expected("body", coded!("value-base64", "base64; for a text body, omit `body_encoding`"))
        };
        return STANDARD.decode(digits).map(Bytes::from).map_err(expected);
    }
    Ok(node.as_text().map_or_else(|| node.to_json(), str::to_owned).into())
}

fn tag(node: &Node) -> Result<String, Error> {
    let one = match &node.content {
        Content::List(tags) if tags.len() == 1 => &tags[0],
        _ => node,
    };
    let several = || {
        node.expected("tag", coded!("value-one-tag", "a single string, because a message has only one tag"))
    };
    one.as_text().map(str::to_owned).ok_or_else(several)
}

fn keys(node: &Node) -> Result<Vec<String>, Error> {
    let keys = match &node.content {
        Content::List(keys) => keys,
        _ => std::slice::from_ref(node),
    };
    let read = |key: &Node| {
        key.as_text().map(str::to_owned).ok_or_else(|| {
            key.expected("keys", coded!("value-keys", "a string, a number, or a list of them"))
        })
    };
    keys.iter().map(read).collect()
}

/// Reads an object, or the pairs of an export.
fn properties(node: &Node) -> Result<BTreeMap<String, String>, Error> {
    let wrong = |node: &Node| {
        node.expected("properties", coded!("value-properties", "an object, such as {{\"region\": \"eu\"}}"))
    };
    let pairs: Vec<(&str, &Node)> = match &node.content {
        Content::Object(fields) => fields.iter().map(|field| (&*field.name, &field.value)).collect(),
        Content::List(pairs) => {
            let read = pairs.iter().map(|pair| match &pair.content {
                Content::List(both) if both.len() == 2 => Ok((both[0].text("properties")?, &both[1])),
                _ => Err(wrong(node)),
            });
            read.collect::<Result<_, Error>>()?
        }
        _ => return Err(wrong(node)),
    };
    let mut properties = BTreeMap::new();
    for (name, value) in pairs.into_iter().filter(|(_, value)| !value.is_null()) {
        if properties.insert(name.to_owned(), value.text(name)?.to_owned()).is_some() {
            return Err(value.error(coded!(
                "property-repeated",
                "property \"{name}\" is given twice; remove one",
                name = shown(name)
            )));
        }
    }
    Ok(properties)
}

fn delay(node: &Node) -> Result<Duration, Error> {
    let text = node.text("delay")?.trim();
    parse_duration(text).map_err(|cause| match text.parse::<u32>() {
        Ok(number @ 1..) => node.expected(
            "delay",
            coded!("value-duration-with-unit", "a unit, as in {number}s or {number}ms", number),
        ),
        _ => node.error(coded!("message-delay-invalid", "delay: {cause}", cause)),
    })
}
