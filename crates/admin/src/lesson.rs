//! The slides that a running lesson posts to `/lesson`, and that the console shows.

use serde::{Deserialize, Serialize};

/// The current step of a lesson, as far as it has been shown.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Slide {
    /// The lesson's name, as in `rmq-lite demo NAME`.
    pub name: String,
    /// The lesson's title.
    pub title: String,
    /// The language of all texts: `en` or `zh`.
    pub language: String,
    /// The titles of the steps so far; the last is the current one.
    pub steps: Vec<String>,
    /// The content of the current step, from top to bottom.
    pub parts: Vec<Part>,
}

/// A paragraph or a drawing. Its members other than `kind` are for the console and may change.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "SlidePart"))]
#[serde(tag = "kind", rename_all = "lowercase", deny_unknown_fields)]
pub enum Part {
    /// A paragraph.
    Text {
        /// The word in front of the paragraph.
        label: String,
        /// How the label is highlighted.
        tone: Tone,
        /// The sentences.
        text: String,
    },
    /// A command, which stays on one line so that it can be copied.
    Command {
        /// The word in front of the command.
        label: String,
        /// The command line.
        text: String,
    },
    /// Preformatted text.
    Listing {
        /// The word in front of the text.
        label: String,
        /// The lines, with their indentation.
        lines: Vec<String>,
    },
    /// The same code in several programming languages.
    Code {
        /// Pairs of a language's name and the code.
        snippets: Vec<(String, String)>,
    },
    /// Queues or clients with their messages.
    Lanes {
        /// The lanes, from top to bottom.
        lanes: Vec<Lane>,
    },
    /// A sequence diagram.
    Sequence {
        /// The names above the lifelines.
        actors: Vec<String>,
        /// The arrows: the indexes of sender and receiver in `actors`, and a label. Equal indexes make a note beside that actor.
        rows: Vec<Row>,
    },
}

/// How the label of a paragraph is highlighted.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "SlideTone"))]
#[serde(rename_all = "lowercase")]
pub enum Tone {
    /// Not highlighted.
    Plain,
    /// Emphasized.
    Strong,
    /// A success.
    Good,
    /// A failure.
    Bad,
}

/// A queue or a client in a drawing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "SlideLane"))]
#[serde(deny_unknown_fields)]
pub struct Lane {
    /// The name of the queue or client.
    pub name: String,
    /// Its messages. Items with the same text in front of their `·` have the same colour.
    pub items: Vec<String>,
}

/// One arrow of a sequence diagram: sender, receiver and label.
pub type Row = (usize, usize, String);
