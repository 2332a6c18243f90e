//! The flags of `mqadmin` as entries of a table, and those that several commands share.

use clap::builder::BoolishValueParser;
use clap::{Arg, ArgAction, value_parser};

use rmq_lite_system::clock::Clock;

/// One flag, with Apache's letter and long name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Flag {
    /// [`NO_LETTER`] if it has only a long name.
    pub(super) letter: char,
    pub(super) long: &'static str,
    kind: Kind,
    help: &'static str,
    is_required: bool,
    default: Option<&'static str>,
    needs: Option<&'static str>,
}

/// What follows a flag.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Nothing; read as `bool`.
    Switch,
    /// `true` or `false`.
    Bool,
    /// An `i32`.
    Int,
    /// A `u32` from 1 to this.
    UpTo(u32),
    /// An `i64`.
    Long,
    /// A time, read as `i64`, milliseconds since 1970.
    Time,
    /// Any text.
    Text,
    /// One of these words.
    OneOf(&'static [&'static str]),
    /// Anything: the flag is refused, with its help as the reason.
    Unsupported,
}

pub(super) const NO_LETTER: char = ' ';
pub(super) const UTF_8: Kind = Kind::OneOf(&["UTF-8", "utf-8", "UTF8", "utf8"]);

pub(super) const TOPIC: Flag = flag('t', "topic", Kind::Text, "The topic").required();
pub(super) const GROUP: Flag = flag('g', "groupName", Kind::Text, "The consumer group").required();
pub(super) const KEY: Flag = flag('k', "key", Kind::Text, "The key").required();
pub(super) const VALUE: Flag = flag('v', "value", Kind::Text, "The value").required();
pub(super) const FILE: Flag = flag('f', "filename", Kind::Text, "A JSON array of configurations").required();
/// A command with this flag needs either it or [`ON_CLUSTER`].
pub(super) const ON_BROKER: Flag = flag('b', "brokerAddr", Kind::Text, "Apply to one broker, host:port");
pub(super) const ON_CLUSTER: Flag =
    flag('c', "clusterName", Kind::Text, "Apply to all brokers of this cluster");
pub(super) const ROUTE_OF: Flag =
    flag('c', "cluster", Kind::Text, "Query this cluster's brokers if the topic has no route");
pub(super) const INTERVAL: Flag = flag('i', "interval", Kind::Int, "Repeat at this interval, in seconds");

/// Makes an optional flag.
pub(super) const fn flag(letter: char, long: &'static str, kind: Kind, help: &'static str) -> Flag {
    Flag { letter, long, kind, help, is_required: false, default: None, needs: None }
}

impl Flag {
    pub(super) const fn required(self) -> Self {
        Self { is_required: true, ..self }
    }

    /// Gives it a default.
    pub(super) const fn or(self, default: &'static str) -> Self {
        Self { default: Some(default), ..self }
    }

    /// Allows it only together with the flag of this long name.
    pub(super) const fn needs(self, other: &'static str) -> Self {
        Self { needs: Some(other), ..self }
    }

    /// Gives it another long name: Apache's commands do not agree on them.
    pub(super) const fn called(self, long: &'static str) -> Self {
        Self { long, ..self }
    }

    pub(super) fn arg(&self) -> Arg {
        let Self { letter, long, kind, help, is_required, default, needs } = *self;
        let arg = Arg::new(long).long(long).short((letter != NO_LETTER).then_some(letter)).help(help);
        let arg = needs.into_iter().fold(arg.required(is_required).default_value(default), Arg::requires);
        // Such as the attribute `-message.type`, or the time -1.
        let with_value = |name| arg.clone().value_name(name).allow_hyphen_values(true);
        match kind {
            Kind::Switch => arg.action(ArgAction::SetTrue),
            Kind::Bool => {
                with_value("true|false").value_parser(BoolishValueParser::new()).hide_possible_values(true)
            }
            Kind::Int => with_value("NUMBER").value_parser(value_parser!(i32)),
            Kind::UpTo(max) => {
                with_value("NUMBER").value_parser(value_parser!(u32).range(1..=i64::from(max)))
            }
            Kind::Long => with_value("NUMBER").value_parser(value_parser!(i64)),
            Kind::Time => with_value("TIME").value_parser(time_ms),
            Kind::Text => with_value("TEXT"),
            Kind::OneOf(words) => with_value("WORD").value_parser(words.to_vec()),
            Kind::Unsupported => with_value("TEXT").value_parser(move |_: &str| Err::<bool, _>(help)),
        }
    }
}

fn time_ms(text: &str) -> Result<i64, &'static str> {
    let local = || {
        let (seconds, ms) = text.rsplit_once(':')?;
        let at = jiff::civil::DateTime::strptime("%F#%T", seconds).ok()?;
        let at = at.to_zoned_datetime(jiff::tz::TimeZone::system()).ok()?;
        Some(at.timestamp().as_millisecond() + i64::from(ms.parse::<u16>().ok()?))
    };
    let now = (text == "now").then(|| Clock::new().now_ms());
    now.or(text.parse().ok())
        .or_else(local)
        .ok_or("expected `now`, milliseconds since 1970, or a time such as 2027-01-31#08:00:00:000")
}
