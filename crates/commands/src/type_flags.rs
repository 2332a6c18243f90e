//! `--priority`, `--lite-topic` and `--grpc-message-group`.
//!
//! The argument structs of `send`, `tail` and `consume` are exported and cannot get new fields. So these flags are added to their
//! commands, and read from the matches.

use clap::{Arg, ArgMatches, value_parser};

const PRIORITY: &str = "priority";
const LITE_TOPIC: &str = "lite_topic";
const MESSAGE_GROUP: &str = "message_group";

/// The values of the flags.
#[derive(Clone, Debug, Default)]
pub struct TypeFlags {
    pub(crate) priority: Option<i32>,
    pub(crate) lite_topic: Option<String>,
    pub(crate) message_group: Option<String>,
}

impl TypeFlags {
    /// Reads the flags of `send`, `tail` or `consume`.
    pub fn from_matches(matches: &ArgMatches) -> Self {
        Self {
            priority: matches.get_one(PRIORITY).copied(),
            lite_topic: matches.get_one(LITE_TOPIC).cloned(),
            // Only `send` has it.
            message_group: matches.try_get_one(MESSAGE_GROUP).ok().flatten().cloned(),
        }
    }

    /// Defines the flags that set the fields of a message.
    pub(crate) fn of_send() -> [Arg; 3] {
        let [priority, lite_topic] = define(
            "Message priority, from 0; in a priority topic, 5.x and POP consumers receive higher ones first",
            "Send to this lite topic inside TOPIC",
        );
        let message_group = Arg::new(MESSAGE_GROUP)
            .long("grpc-message-group")
            .value_name("KEY")
            .conflicts_with("order_key")
            .help("Like --order-key, but selects the queue that gRPC producers use for this message group");
        [priority, lite_topic, message_group]
    }

    /// Defines the flags that filter messages.
    pub(crate) fn of_filter() -> [Arg; 2] {
        define("Only messages with this priority", "Only messages of this lite topic")
    }
}

fn define(priority_help: &'static str, lite_topic_help: &'static str) -> [Arg; 2] {
    let priority = Arg::new(PRIORITY).long("priority").value_name("NUMBER").allow_negative_numbers(true);
    [
        priority.value_parser(value_parser!(i32).range(0..)).help(priority_help),
        Arg::new(LITE_TOPIC).long("lite-topic").value_name("NAME").help(lite_topic_help),
    ]
}
