//! Turns a seed file in any form into the lines of an export, from which [`super::seed`] builds a snapshot.
//!
//! An export is read line by line, as it was written. Any other file is read twice: first its topics, groups and clock, then
//! its messages and offsets, so that the order of its sections does not matter. `docs/files.md` describes the format.

use std::collections::HashMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Serialize;

use super::export::{Line, MessageLine};
use super::seed_line::{SeedLine, Timing, Varying};
use super::users::{self, Source, UserLine};
use crate::broker::name::{check_group, check_kept_topic};
use crate::broker::topic::perm;
use crate::clock::check_skew_ms;
use crate::document::{
    self, Content, Error, Item, Node, explain_without_line, same_name, shown, wrong_field,
};
use crate::wire::body::group::SubscriptionGroupConfig;
use crate::wire::body::topic::TopicConfig;
use crate::wire::message::{self, property_name};
use rmq_lite_client::message::{Decision, NEW_TOPIC_QUEUES, NewMessage, lite_topic_invalid, valid_name};
use rmq_lite_protocol::group_attributes;
use rmq_lite_protocol::lite::{lmq_name, split_lmq_name};
use rmq_lite_protocol::message_type::{self as types, is_compacted, is_lite_topic_name};
use rmq_lite_text::suggest::nearest;
use rmq_lite_text::{CodedText, coded};

const SECTIONS: [&str; 5] = ["topics", "groups", "messages", "offsets", "users"];
/// Most queues of a topic with plain fields.
const QUEUES_MAX: i32 = 1_024;
/// Most warnings of one file; further ones are counted.
const WARNINGS_MAX: usize = 20;
/// Beyond so many topics, a new name is not compared with the others.
const COMPARED_TOPICS_MAX: usize = 1_000;
/// Fields of an exported message that a message to send does not have.
const OF_EXPORTS: [&str; 9] = [
    "queueOffset",
    "flag",
    "sysFlag",
    "bornTimestamp",
    "bornHost",
    "storeTimestamp",
    "reconsumeTimes",
    "deliverMs",
    "half",
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Message,
    Topic,
    Group,
    Offset,
    User,
    /// A line that exists only in the form of an export.
    Other,
}

/// The kinds that may be written with plain fields.
const KINDS: [(&str, Kind); 5] = [
    ("message", Kind::Message),
    ("topic", Kind::Topic),
    ("group", Kind::Group),
    ("offset", Kind::Offset),
    ("user", Kind::User),
];

/// Passes each line of a seed file to `each`, and returns warnings. Errors, those of `each` too, name the line of the file.
///
/// Delays count from `now_ms` plus the offset of the file's clock.
pub(super) fn read(
    bytes: &[u8],
    source: Source<'_>,
    now_ms: i64,
    each: &mut dyn FnMut(SeedLine) -> anyhow::Result<()>,
) -> anyhow::Result<Vec<String>> {
    let text = document::decode(bytes)?;
    let mut seed = Reader {
        each,
        source,
        now_ms,
        ahead_ms: 0,
        topics: HashMap::new(),
        offsets: Vec::new(),
        lite_lengths: HashMap::new(),
        parents: HashMap::new(),
        warnings: Vec::new(),
        warnings_left_out: 0,
    };
    let (rest, first_line) = seed.read_export(&text)?;
    let mut is_syntax_error = true;
    document::read(rest, first_line, &SECTIONS, &mut |item| {
        seed.first_pass(&item).inspect_err(|_| is_syntax_error = false)
    })
    .map_err(|error| if is_syntax_error { users::without_passwords(rest, error) } else { error })?;
    document::read(rest, first_line, &SECTIONS, &mut |item| seed.second_pass(item))?;
    seed.warn_of_misplaced_offsets();
    if seed.warnings_left_out > 0 {
        seed.warnings.push(format!("{} more warnings are not shown", seed.warnings_left_out));
    }
    Ok(seed.warnings)
}

/// Names the line of the file in an error about its content.
pub(super) fn rejected(number: usize, cause: &anyhow::Error) -> Error {
    Error::new(number, coded!("seed-line-rejected", "{cause}", cause = format!("{cause:#}")))
}

struct Reader<'a> {
    each: &'a mut dyn FnMut(SeedLine) -> anyhow::Result<()>,
    source: Source<'a>,
    now_ms: i64,
    ahead_ms: i64,
    topics: HashMap<String, Queues>,
    /// The offsets with plain fields, each with its line.
    offsets: Vec<(usize, Line)>,
    /// The number of messages in each lite topic, by its LMQ name.
    lite_lengths: HashMap<String, i64>,
    /// The parent topic of each lite group.
    parents: HashMap<String, String>,
    warnings: Vec<String>,
    warnings_left_out: usize,
}

/// The queues of a topic, and which one round robin takes next.
struct Queues {
    count: i32,
    next: i32,
    is_compacted: bool,
    has_merged_priorities: bool,
    /// The number of messages in each queue; `None` if a line of an export places its message itself.
    lengths: Option<HashMap<i32, i64>>,
}

impl Queues {
    fn count_message(&mut self, message: &MessageLine) {
        match (message.queue_id, &mut self.lengths) {
            (Some(queue_id), Some(lengths)) if queue_id < self.count && message.queue_offset.is_none() => {
                *lengths.entry(queue_id).or_default() +=
                    i64::from(!message.half && message.deliver_ms.is_none());
            }
            _ => self.lengths = None,
        }
    }
}

impl Reader<'_> {
    /// Reads an export at the start of the text. Returns the rest, which a person may have added, and its first line.
    fn read_export<'t>(&mut self, text: &'t str) -> Result<(&'t str, usize), Error> {
        let (mut rest, mut number) = (text, 1);
        for source in text.split_inclusive('\n') {
            let Ok(line) = serde_json::from_str::<Line>(source) else { break };
            if number == 1 && !matches!(line, Line::Begin { .. }) {
                break;
            }
            self.emit(number, line)?;
            (rest, number) = (&rest[source.len()..], number + 1);
        }
        Ok((rest, number))
    }

    fn emit(&mut self, number: usize, line: Line) -> Result<(), Error> {
        self.emit_varying(number, line, None)
    }

    fn emit_varying(&mut self, number: usize, line: Line, varying: Option<Varying>) -> Result<(), Error> {
        self.note(&line);
        match &line {
            Line::Message(message) => {
                self.queues(&message.topic).count_message(message);
                if let Some((_, name)) =
                    message.properties.iter().find(|(key, _)| key == property_name::LITE_TOPIC)
                {
                    *self.lite_lengths.entry(lmq_name(&message.topic, name)).or_default() += 1;
                }
            }
            Line::Clock { ahead_ms } => check_skew_ms(*ahead_ms).map_err(|text| Error::new(number, text))?,
            _ => {}
        }
        (self.each)(SeedLine { number, line, varying }).map_err(|cause| rejected(number, &cause))
    }

    /// Remembers what messages depend on.
    fn note(&mut self, line: &Line) {
        match line {
            Line::Clock { ahead_ms } => self.ahead_ms = (*ahead_ms).max(0),
            Line::Topic { config } => {
                let queues = self.queues(&config.topic_name);
                (queues.count, queues.is_compacted) = (config.write_queue_nums.max(1), is_compacted(config));
            }
            Line::Group { config } => {
                self.parents.extend(
                    group_attributes::lite_bind_topic(config)
                        .map(|it| (config.group_name.clone(), it.to_owned())),
                );
            }
            _ => {}
        }
    }

    fn queues(&mut self, topic: &str) -> &mut Queues {
        let new = || Queues {
            count: NEW_TOPIC_QUEUES,
            next: 0,
            is_compacted: false,
            has_merged_priorities: false,
            lengths: Some(HashMap::new()),
        };
        self.topics.entry(topic.to_owned()).or_insert_with(new)
    }

    fn warn(&mut self, line: usize, text: std::fmt::Arguments<'_>) {
        if self.warnings.len() < WARNINGS_MAX {
            self.warnings.push(format!("line {line}: {text}"));
        } else {
            self.warnings_left_out += 1;
        }
    }

    fn first_pass(&mut self, item: &Item) -> Result<(), Error> {
        let kind = kind_of(item)?;
        if matches!(kind, Kind::Message | Kind::Offset) {
            return Ok(());
        }
        if kind == Kind::User {
            let user = users::parse(item.node.clone(), self.source)?;
            let varying = Varying::User(Box::new(item.node.clone()));
            return self.emit_varying(item.node.line, Line::User(UserLine::Checked(user)), Some(varying));
        }
        if is_exported(kind, &item.node) {
            self.note(&exported(&item.node)?);
            return Ok(());
        }
        for node in named(item) {
            let line = if kind == Kind::Topic { topic(&node)? } else { group(&node)? };
            self.emit(node.line, line)?;
        }
        Ok(())
    }

    fn second_pass(&mut self, item: Item) -> Result<(), Error> {
        let (kind, node) = (kind_of(&item)?, item.node);
        match kind {
            Kind::Message => self.message(node),
            Kind::Offset => {
                // An export has `queueId`, and may have offsets beyond its messages.
                if node.get("kind").is_none() || node.get("queueId").is_none() {
                    self.offsets.push((node.line, offset(&node)?));
                }
                self.emit(node.line, offset(&node)?)
            }
            _ if is_exported(kind, &node) => {
                let line = exported(&node)?;
                match &line {
                    Line::Topic { config } => self.warn_of_unknown_keys(&node, config),
                    Line::Group { config } => self.warn_of_unknown_keys(&node, config),
                    _ => {}
                }
                self.emit(node.line, line)
            }
            _ => Ok(()),
        }
    }

    /// Warns of offsets that point at nothing in the file, and so cannot take effect as they are written.
    fn warn_of_misplaced_offsets(&mut self) {
        for (number, line) in std::mem::take(&mut self.offsets) {
            let Line::Offset { topic, group, queue_id, offset } = line else { continue };
            if let Some(text) = self.lite_offset_warning(&group, &topic, offset) {
                self.warn(number, format_args!("{text}"));
                continue;
            }
            if split_lmq_name(&topic).is_some() {
                continue;
            }
            let text = match self.topics.get(&topic) {
                None => format!(
                    "this offset is ignored because the file has no topic \"{topic}\"; add it to `topics`"
                ),
                Some(Queues { count, lengths: Some(_), .. }) if queue_id >= *count => format!(
                    "this offset is ignored because topic \"{topic}\" has {count} queues, counted from \
                     0; correct `queue_id`"
                ),
                Some(Queues { lengths: Some(lengths), .. }) => {
                    let end = lengths.get(&queue_id).copied().unwrap_or(0);
                    if offset <= end {
                        continue;
                    }
                    format!(
                        "`offset` is {offset}, but queue {queue_id} of topic \"{topic}\" ends at {end}; \
                         offsets are per queue, so set `queues: 1` on the topic or give each queue its \
                         own offset"
                    )
                }
                Some(_) => continue,
            };
            self.warn(number, format_args!("{text}"));
        }
    }

    /// Says why an offset in a lite topic, or one of a lite group, has no effect as it is written.
    fn lite_offset_warning(&self, group: &str, topic: &str, offset: i64) -> Option<String> {
        let bound = self.parents.get(group).map(String::as_str);
        let Some((parent, name)) = split_lmq_name(topic) else {
            return (bound == Some(topic)).then(|| {
                format!("this offset has no effect because \"{group}\" is a lite group; add `lite_topic`")
            });
        };
        let end = self.lite_lengths.get(topic).copied().unwrap_or(0);
        if offset > end {
            return Some(format!(
                "`offset` is {offset}, but lite topic \"{name}\" of topic \"{parent}\" ends at {end}"
            ));
        }
        (bound != Some(parent)).then(|| {
            format!(
                "group \"{group}\" is not bound to topic \"{parent}\"; add it to `groups` with `bind_topic`"
            )
        })
    }

    /// A `config` may come from any version of Apache's, so an unknown key in it is not an error.
    fn warn_of_unknown_keys(&mut self, node: &Node, config: &impl Serialize) {
        let Some(Content::Object(fields)) = node.get("config").map(|config| &config.content) else { return };
        let Ok(serde_json::Value::Object(known)) = serde_json::to_value(config) else { return };
        for field in fields.iter().filter(|field| !known.contains_key(&field.name)) {
            let near = nearest(&field.name, known.keys().map(String::as_str));
            let fix = near.map_or_default(|near| format!("; did you mean `{near}`?"));
            self.warn(
                field.line,
                format_args!("unknown field `{}` in `config` is ignored{fix}", shown(&field.name)),
            );
        }
    }

    fn message(&mut self, mut node: Node) -> Result<(), Error> {
        let number = node.line;
        if node.get("kind").is_some()
            && let Ok(Line::Message(mut line)) = serde_json::from_str(&node.to_json())
            && (line.text.is_some() || !line.body.is_empty())
            && !line.topic.is_empty()
        {
            if line.text.is_none() && line.born_host.is_empty() {
                self.settle_body(number, &mut line);
            }
            return self.emit(number, Line::Message(line));
        }
        let stored =
            if node.get("offset_id").is_some() { MessageLine::default() } else { stored_fields(&mut node)? };
        let message = NewMessage::read(node, &NewMessage::default())?;
        self.warn_of_misspelt_topic(&message);
        if message.decision() == Some(false) {
            // Nothing is left of it but its topic.
            if self.topics.contains_key(&message.topic) {
                return Ok(());
            }
            let config = TopicConfig::new(message.topic, NEW_TOPIC_QUEUES, perm::READ | perm::WRITE);
            return self.emit(number, Line::Topic { config });
        }
        let timing = Timing {
            delay: message.delay,
            deliver_at_ms: message.deliver_at_ms,
            stored_deliver_ms: stored.deliver_ms,
            ahead_ms: self.ahead_ms,
        };
        let stored = MessageLine { deliver_ms: timing.deliver_ms(self.now_ms), ..stored };
        let line = self.line_of(&message, stored).map_err(|text| Error::new(number, text))?;
        self.warn_of_merged_priority(&message);
        self.emit_varying(number, Line::Message(line), Some(Varying::Message(timing)))
    }

    /// Warns when a message creates a topic whose name differs from another one only in case, `_` and `-`.
    fn warn_of_misspelt_topic(&mut self, message: &NewMessage) {
        if self.topics.contains_key(&message.topic) || self.topics.len() > COMPARED_TOPICS_MAX {
            return;
        }
        if let Some(other) =
            self.topics.keys().filter(|other| same_name(other, &message.topic)).min().cloned()
        {
            let topic = &message.topic;
            self.warn(
                message.line,
                format_args!("this message creates topic \"{topic}\"; did you mean \"{other}\"?"),
            );
        }
    }

    /// Warns once per topic when a priority is above the last queue's.
    fn warn_of_merged_priority(&mut self, message: &NewMessage) {
        let Some(priority) = message.priority else { return };
        let (topic, queues) = (&message.topic, self.queues(&message.topic));
        let last = queues.count - 1;
        if priority > last && !std::mem::replace(&mut queues.has_merged_priorities, true) {
            self.warn(
                message.line,
                format_args!(
                    "priority {priority} counts as {last}, because that is the last queue of topic \"{topic}\"; give the \
                     topic a queue for each priority with `queues` in `topics`"
                ),
            );
        }
    }

    /// Decides what `body` means in a typed line with the fields of an export, where it is base64. A word such as "book" is
    /// valid base64 too, so a value that could be either gets a warning.
    fn settle_body(&mut self, number: usize, line: &mut MessageLine) {
        let body = shown(&line.body);
        match STANDARD.decode(&line.body) {
            Err(_) if !line.body.ends_with('=') => line.text = Some(std::mem::take(&mut line.body)),
            Ok(bytes) if is_word(&line.body, &bytes) => {
                let fix = "write `text` instead of `body`, or add \"body_encoding\": \"base64\"";
                self.warn(
                    number,
                    format_args!("`body` \"{body}\" looks like base64 but is stored as text; {fix}"),
                );
                line.text = Some(std::mem::take(&mut line.body));
            }
            Ok(_) if !line.body.ends_with('=') => {
                let fix = "for plain text, write `text` instead of `body` or remove `kind`";
                self.warn(
                    number,
                    format_args!("`body` \"{body}\" is read as base64, as in an export; {fix}"),
                );
            }
            _ => {}
        }
    }

    /// Returns the message as the broker would have stored it; `stored` has the fields that only exports have.
    fn line_of(&mut self, message: &NewMessage, stored: MessageLine) -> Result<MessageLine, CodedText> {
        if message.body.is_empty() {
            return Err(coded!("seed-body-empty", "`body` is empty; a message needs at least one byte"));
        }
        let delays = [property_name::DELAY, property_name::TIMER_DELAY_SEC];
        if let Some(name) = delays.into_iter().find(|name| message.properties.contains_key(*name)) {
            return Err(coded!(
                "seed-delay-property",
                "the property {name} does not delay a message in a seed; use `delay`, such as 10s",
                name
            ));
        }
        let queues = self.queues(&message.topic);
        if queues.is_compacted && message.keys.is_empty() {
            return Err(coded!(
                "seed-key-missing",
                "topic \"{topic}\" is compacted, so each message needs a key; add `key`",
                topic = message.topic
            ));
        }
        let by_priority = message.priority.map(|priority| priority.min(queues.count - 1));
        let by_keys = message.queue_by_keys(queues.count).filter(|_| queues.is_compacted);
        let queue_id = message.queue(queues.count)?.or(by_priority).or(by_keys).unwrap_or_else(|| {
            let queue_id = queues.next % queues.count;
            queues.next = queue_id + 1;
            queue_id
        });
        let half = stored.half || message.transaction == Some(Decision::Pending);
        let properties = message.properties_text()?;
        let properties = message::properties(&properties).filter(|(_, value)| !value.is_empty());
        let text = std::str::from_utf8(&message.body).ok();
        Ok(MessageLine {
            topic: message.topic.clone(),
            queue_id: Some(queue_id),
            half,
            properties: properties.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            text: text.map(str::to_owned),
            body: if text.is_some() { String::new() } else { STANDARD.encode(&message.body) },
            ..stored
        })
    }
}

/// Says whether valid base64 looks like a word or a number that a person typed, such as "book", "Test" or "order123".
fn is_word(typed: &str, decoded: &[u8]) -> bool {
    let is_small = |text: &str| text.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit());
    let is_readable = decoded.iter().all(|byte| byte.is_ascii_graphic() || byte.is_ascii_whitespace());
    let after_capital = typed.strip_prefix(|first: char| first.is_ascii_uppercase());
    is_small(typed) || (after_capital.is_some_and(is_small) && !is_readable)
}

fn kind_of(item: &Item) -> Result<Kind, Error> {
    Ok(match (item.section, item.node.get("kind")) {
        (Some("topics"), _) => Kind::Topic,
        (Some("groups"), _) => Kind::Group,
        (Some("offsets"), _) => Kind::Offset,
        (Some("users"), _) => Kind::User,
        (None, Some(kind)) => kind.text("kind").map(|_| kind.word("kind", &KINDS).unwrap_or(Kind::Other))?,
        _ => Kind::Message,
    })
}

/// Says whether a line that is not a message or an offset has the form of an export.
fn is_exported(kind: Kind, node: &Node) -> bool {
    kind == Kind::Other || (node.get("kind").is_some() && node.get("config").is_some())
}

fn exported(node: &Node) -> Result<Line, Error> {
    serde_json::from_str(&node.to_json()).map_err(|cause| {
        let kind = node.get("kind").and_then(Node::as_text).unwrap_or_default();
        let is_about_kind = cause.to_string().starts_with(&format!("unknown variant `{kind}`"));
        match wrong_field::<Line>(node) {
            Some(field) => reworded(field.line, &format!("{}: ", field.name), &cause),
            None => reworded(node.line, if is_about_kind { "kind: " } else { "" }, &cause),
        }
    })
}

/// Rewords an error about JSON that was made from the given line.
fn reworded(line: usize, path: &str, cause: &serde_json::Error) -> Error {
    Error::new(line, explain_without_line(&format!("{path}{cause}")).0)
}

/// Takes the fields that only exports have out of a message.
fn stored_fields(node: &mut Node) -> Result<MessageLine, Error> {
    let read = |line, fields| {
        serde_json::from_str::<MessageLine>(&Node { line, content: Content::Object(fields) }.to_json())
    };
    let fields = node.take_fields(|name| OF_EXPORTS.contains(&name));
    for field in &fields {
        let path = format!("{}: ", field.name);
        read(field.line, vec![field.clone()]).map_err(|cause| reworded(field.line, &path, &cause))?;
    }
    read(node.line, fields).map_err(|cause| reworded(node.line, "", &cause))
}

/// Returns the topics or groups of an item as objects with a `name`. In a section they may also be written `orders` or
/// `orders: {queues: 2}`.
fn named(item: &Item) -> Vec<Node> {
    let with_name = |line: usize, name: &str, mut fields: Vec<document::Field>| {
        let value = Node { line, content: Content::Quoted(name.to_owned()) };
        fields.insert(0, document::Field { line, name: "name".to_owned(), value });
        Node { line, content: Content::Object(fields) }
    };
    let by_name = |field: &document::Field| match &field.value.content {
        Content::Null if !same_name(&field.name, "name") => {
            Some(with_name(field.line, &field.name, Vec::new()))
        }
        Content::Object(fields) => Some(with_name(field.line, &field.name, fields.clone())),
        _ => None,
    };
    let mut node = item.node.clone();
    if item.section.is_none() {
        node.take_fields(|name| same_name(name, "kind"));
    }
    match &node.content {
        Content::Plain(name) | Content::Quoted(name) => vec![with_name(node.line, name, Vec::new())],
        Content::Object(fields) if item.section.is_some() => {
            fields.iter().map(by_name).collect::<Option<_>>().unwrap_or_else(|| vec![node.clone()])
        }
        _ => vec![node],
    }
}

fn topic(node: &Node) -> Result<Line, Error> {
    let known: [&[&str]; 7] = [
        &["name", "topic", "topic_name"],
        &["queues"],
        &["message_type", "type"],
        &["readable"],
        &["writable"],
        &["compacted"],
        &["lite_expiration_minutes", "lite_expiration"],
    ];
    let fields = node.fields(coded!("seed-topic", "a topic"), &known)?;
    let queues = fields.whole_number("queues", 1..=QUEUES_MAX)?.unwrap_or(NEW_TOPIC_QUEUES);
    let bit = |name, bit| fields.boolean(name).map(|allowed| if allowed == Some(false) { 0 } else { bit });
    let perm = bit("readable", perm::READ)? | bit("writable", perm::WRITE)?;
    let mut config = TopicConfig::new(valid_name(&fields, "name", check_kept_topic)?, queues, perm);
    let words =
        ["NORMAL", "FIFO", "DELAY", "TRANSACTION", "PRIORITY", "LITE", "MIXED"].map(|word| (word, word));
    let minutes = fields.whole_number("lite_expiration_minutes", 0..=types::LITE_EXPIRATION_MINUTES_MAX)?;
    let attributes = [
        (types::MESSAGE_TYPE, fields.word("message_type", &words)?.map(str::to_owned)),
        (
            types::CLEANUP_POLICY,
            (fields.boolean("compacted")? == Some(true)).then(|| types::COMPACTION.to_owned()),
        ),
        (types::LITE_EXPIRATION, minutes.map(|minutes| minutes.to_string())),
    ];
    config
        .attributes
        .extend(attributes.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))));
    Ok(Line::Topic { config })
}

fn group(node: &Node) -> Result<Line, Error> {
    let known: [&[&str]; 5] = [
        &["name", "group", "group_name"],
        &["max_retries", "retries", "retry_max_times"],
        &["fifo", "ordered", "orderly", "consume_message_orderly"],
        &["bind_topic"],
        &["lite_model"],
    ];
    let fields = node.fields(coded!("seed-group", "a consumer group"), &known)?;
    let mut config = SubscriptionGroupConfig::new(valid_name(&fields, "name", check_group)?);
    config.retry_max_times =
        fields.whole_number("max_retries", 0..=i32::MAX)?.unwrap_or(config.retry_max_times);
    config.consume_message_orderly = fields.boolean("fifo")?.unwrap_or(config.consume_message_orderly);
    let models = [
        ("shared", (group_attributes::LITE_SUB_MODEL, "Shared")),
        ("exclusive", (group_attributes::LITE_SUB_MODEL, "Exclusive")),
        ("wildcard", (group_attributes::LITE_SUB_WILDCARD, "true")),
    ];
    let model = fields.word("lite_model", &models)?;
    if model.is_some() || fields.get("bind_topic").is_some() {
        let parent = valid_name(&fields, "bind_topic", check_kept_topic)?;
        config.attributes.insert(group_attributes::LITE_BIND_TOPIC.to_owned(), parent);
        config.attributes.extend(model.map(|(key, value)| (key.to_owned(), value.to_owned())));
    }
    Ok(Line::Group { config })
}

fn offset(node: &Node) -> Result<Line, Error> {
    if let Ok(line @ Line::Offset { .. }) = serde_json::from_str(&node.to_json()) {
        return Ok(line);
    }
    let mut node = node.clone();
    node.take_fields(|name| same_name(name, "kind"));
    let fields = node.fields(
        coded!("seed-offset", "an offset"),
        &[&["group"], &["topic"], &["lite_topic"], &["queue_id", "queue"], &["offset"]],
    )?;
    fields.required("offset")?;
    let (mut topic, mut last_queue) = (valid_name(&fields, "topic", check_kept_topic)?, QUEUES_MAX - 1);
    if let Some(node) = fields.get("lite_topic") {
        let name = node.text("lite_topic")?;
        if !is_lite_topic_name(name) {
            return Err(node.error(lite_topic_invalid(name)));
        }
        (topic, last_queue) = (lmq_name(&topic, name), 0);
    }
    Ok(Line::Offset {
        topic,
        group: valid_name(&fields, "group", check_group)?,
        queue_id: fields.whole_number("queue_id", 0..=last_queue)?.unwrap_or(0),
        offset: fields.whole_number("offset", 0..=i64::MAX)?.unwrap_or(0),
    })
}
