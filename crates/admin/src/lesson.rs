//! What the console and a running lesson exchange: slides one way, [`Control`] requests the other, through a [`Driver`].

use serde::{Deserialize, Serialize};
use tokio::sync::watch;

/// Runs lessons for the console of this process.
pub trait Driver: Send + Sync {
    /// Returns the lessons that can be started.
    fn catalog(&self) -> Vec<LessonInfo>;
    /// Returns the channel that holds the current slide; `None` while no lesson runs.
    fn slides(&self) -> watch::Sender<Option<Slide>>;
    /// Passes a request to the lesson. May block while a process starts or stops.
    fn control(&self, control: &Control) -> Result<(), ControlError>;
}

/// Why a [`Control`] request was rejected.
#[derive(Debug)]
pub enum ControlError {
    /// No lesson has this name.
    UnknownLesson(String),
    /// No lesson is running.
    NotRunning,
    /// The lesson has too many pending requests.
    Busy,
    /// The lesson's process cannot be started.
    Spawn(std::io::Error),
}

/// Starts, navigates or stops a lesson.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "LessonControl"))]
#[serde(deny_unknown_fields)]
pub struct Control {
    /// The action to perform.
    pub action: Action,
    /// For `start`: the lesson's name, as in `rmq-lite demo NAME`.
    pub name: Option<String>,
    /// For `start`: the language of the lesson. Default: `en`.
    pub language: Option<LanguageCode>,
}

/// An action on a lesson.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "LessonAction"))]
#[serde(rename_all = "lowercase")]
pub enum Action {
    /// Starts a lesson in place of the running one. If only the language changes, the lesson stays at its step.
    Start,
    /// Shows the next step. Does nothing at the last step.
    Next,
    /// Shows the previous step, on a new temporary server.
    Back,
    /// Shows the first step, on a new temporary server.
    Restart,
    /// Stops the lesson, if one is running, and deletes its data.
    Stop,
}

/// The language of a lesson.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "LessonLanguage"))]
#[serde(rename_all = "lowercase")]
pub enum LanguageCode {
    /// English.
    En,
    /// Chinese.
    Zh,
}

/// A lesson that can be started.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LessonInfo {
    /// The lesson's name, as in `rmq-lite demo NAME`.
    pub name: String,
    /// The number of steps.
    pub step_count: usize,
    /// The title in English.
    pub title: &'static str,
    /// The title in Chinese.
    pub title_zh: &'static str,
    /// The subjects covered, in English.
    pub summary: &'static str,
    /// The subjects covered, in Chinese.
    pub summary_zh: &'static str,
}

/// The progress of a lesson's current step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "SlideState"))]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// The lesson's server is starting, or the step is running.
    #[default]
    Running,
    /// The step is complete, and the lesson waits for `next`.
    Waiting,
    /// The last step is complete.
    Finished,
    /// The lesson has failed; the last part says why.
    Failed,
}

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
    /// The number of steps in the lesson.
    #[serde(default)]
    pub step_count: usize,
    /// The progress of the current step.
    #[serde(default)]
    pub state: State,
    /// The console URL of the lesson's temporary server, if that is not this server.
    pub console: Option<String>,
}

/// A paragraph or a drawing. Fields other than `kind` are for the console and may change.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "SlidePart"))]
#[serde(tag = "kind", rename_all = "lowercase", deny_unknown_fields)]
pub enum Part {
    /// A paragraph.
    Text {
        /// The label of the paragraph.
        label: String,
        /// How the label is highlighted.
        tone: Tone,
        /// The sentences.
        text: String,
    },
    /// A command, which stays on one line so that it can be copied.
    Command {
        /// The label of the command.
        label: String,
        /// The command line.
        text: String,
    },
    /// Preformatted text.
    Listing {
        /// The label of the text.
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
    /// Its messages. Items with the same text before their first `·` have the same colour. The suffix `·✗` marks a failed
    /// message, and `·…` a blocked one.
    pub items: Vec<String>,
}

/// One arrow of a sequence diagram: sender, receiver and label.
pub type Row = (usize, usize, String);
