//! Presents a lesson in the reader's language and at the reader's pace.
//!
//! Whatever a lesson says becomes a [`Part`], which goes both to the terminal and to the console's page. Steps that only lead
//! up to the one that the reader went back to run silently.

use std::cell::RefCell;
use std::io::{self, IsTerminal as _};
use std::time::Duration;

use anyhow::Context as _;
use tokio::sync::watch;

use super::explain::{self, Disk};
use super::motion::{self, Caption};
use super::snippets::{Code, Programs, Snippet};
use super::terminal::{self, Key, Keys, Screen};
use super::{Lesson, name_of};
use crate::clients::Context;
use crate::clients::events::Events;
use crate::clients::trace::Trace;
use crate::language::{Language, Text};
use crate::{DemoArgs, page};
use rmq_lite_admin::lesson::{Lane, Part, Row, Slide, Tone};
use rmq_lite_system::clock::Clock;

/// How long a person reads one column.
const READING: Duration = Duration::from_millis(45);
/// How long one frame of an animation is shown at most, and all of them together.
const FRAME_TIME_MAX: Duration = Duration::from_millis(350);
const ANIMATION_TIME_MAX: Duration = Duration::from_secs(4);

/// The reader does not want the next step.
#[derive(Debug, thiserror::Error)]
pub(super) enum Interrupted {
    #[error("the reader goes back")]
    Back,
    #[error("the reader has seen enough")]
    Quit,
}

/// Presents a lesson.
pub(super) struct Stage {
    /// The machine's time, which no lesson moves.
    pub(super) clock: Clock,
    /// How moving drawings write a message.
    pub(super) caption: Caption,
    /// What the console is to show.
    pub(super) slide: watch::Sender<Slide>,
    /// The files that `--explain` reads.
    pub(super) disk: Disk,
    language: Language,
    code: Vec<Code>,
    programs: Programs,
    explains: bool,
    /// Whether the reader's client takes part, so that no step can run silently.
    has_user_client: bool,
    /// Whether there is time to read each text, and to watch each drawing move.
    pauses_for_texts: bool,
    pauses_for_animations: bool,
    screen: Screen,
    /// `None` when the lesson goes on by itself.
    keys: Option<Keys>,
    trace: Trace,
    events: Events,
    namesrv: String,
    /// Titles of the steps so far.
    steps: Vec<String>,
    /// The first step that is shown, from 1.
    first_shown: usize,
    /// What the present step claims.
    claim: String,
    /// The drawings of the present step, until its claim is verified.
    drawings: RefCell<Vec<Part>>,
}

impl Stage {
    pub(super) fn new(args: &DemoArgs, programs: Programs) -> Self {
        let has_reader = io::stdout().is_terminal() && io::stdin().is_terminal();
        let waits = args.step || (has_reader && !args.auto && !args.fast);
        Self {
            clock: Clock::new(),
            caption: |message| message.key.clone(),
            slide: watch::Sender::default(),
            disk: Disk::default(),
            language: args.language(),
            code: args.code.clone(),
            programs,
            explains: args.explain,
            has_user_client: args.bring.is_some(),
            pauses_for_texts: args.auto,
            pauses_for_animations: args.auto || (waits && !args.fast),
            screen: Screen::default(),
            keys: waits.then(Keys::listen),
            trace: Trace::default(),
            events: Events::default(),
            namesrv: String::new(),
            steps: Vec::new(),
            first_shown: 1,
            claim: String::new(),
            drawings: RefCell::default(),
        }
    }

    /// Returns a text in the reader's language.
    pub(super) fn say<'a>(&self, text: Text<'a>) -> &'a str {
        self.language.say(text)
    }

    /// Starts a lesson at a new server.
    pub(super) fn open(&mut self, lesson: Lesson, context: &Context) {
        let (name, title) = (name_of(&lesson), self.say(lesson.title()).to_owned());
        let text = format!("{}/#/lessons/{name}", context.web);
        let link = Part::Command { label: self.say(["console", "控制台"]).to_owned(), text };
        self.heading(&title);
        self.screen.print(&terminal::page().lines(&link));
        self.slide.send_replace(Slide { name, title, language: name_of(&self.language), ..Slide::default() });
        (self.trace, self.namesrv) = (context.trace.clone(), context.namesrv.clone());
        self.events = context.events.clone();
        self.disk = Disk::of(&context.host);
        self.steps.clear();
    }

    /// Lets the reader look around before the server goes.
    pub(super) async fn close(&mut self) -> anyhow::Result<()> {
        self.explain();
        self.screen.print(&[String::new()]);
        let text = [
            "All claims held. The server and its data go with the lesson.",
            "所有论断都成立。服务器及其数据随课程结束而清除。",
        ];
        self.paragraph(Tone::Strong, ["the end", "结束"], text).await;
        self.navigate().await
    }

    /// Starts a step with what it claims, once the reader is done with the one before.
    pub(super) async fn claim(&mut self, title: Text<'_>, claim: Text<'_>) -> anyhow::Result<()> {
        if !self.steps.is_empty() {
            self.explain();
            self.navigate().await?;
        }
        self.steps.push(self.say(title).to_owned());
        self.say(claim).clone_into(&mut self.claim);
        if self.is_shown() {
            self.heading(&format!("{}  {}", self.steps.len(), self.say(title)));
            self.slide.send_modify(|slide| (slide.steps, slide.parts) = (self.steps.clone(), Vec::new()));
        }
        self.paragraph(Tone::Strong, ["claim", "论断"], claim).await;
        self.screen.check()
    }

    /// Says what is done next.
    pub(super) async fn act(&self, text: Text<'_>) {
        self.paragraph(Tone::Plain, ["we do", "做法"], text).await;
    }

    /// Adds a lane to the step's drawing.
    pub(super) fn lane<'a>(&self, name: &str, items: impl IntoIterator<Item = &'a str>) {
        let lane = Lane { name: name.to_owned(), items: items.into_iter().map(str::to_owned).collect() };
        let mut drawings = self.drawings.borrow_mut();
        match drawings.last_mut() {
            Some(Part::Lanes { lanes }) => lanes.push(lane),
            _ => drawings.push(Part::Lanes { lanes: vec![lane] }),
        }
    }

    /// Sets the following lanes apart.
    pub(super) fn gap(&self) {
        self.drawings.borrow_mut().push(Part::Lanes { lanes: Vec::new() });
    }

    /// Adds a sequence to the step's drawings.
    pub(super) fn sequence(&self, actors: &[Text<'_>], rows: Vec<Row>) {
        let actors = actors.iter().map(|name| self.say(*name).to_owned()).collect();
        self.drawings.borrow_mut().push(Part::Sequence { actors, rows });
    }

    /// Shows what happened, and ends the lesson if that is not what was claimed, or not what the brokers' events say.
    pub(super) async fn verify(&self, holds: bool, text: Text<'_>) -> anyhow::Result<()> {
        self.draw().await;
        let refuted =
            || format!("{}: {}", self.say(["this claim does not hold", "此论断不成立"]), self.claim);
        anyhow::ensure!(holds, refuted());
        self.events.confirm().with_context(refuted)?;
        self.paragraph(Tone::Good, ["it holds", "成立"], text).await;
        Ok(())
    }

    /// Shows what the reader's own client did wrong. The error says whether the reader tries again or the lesson ends.
    pub(super) async fn wrong(&mut self, text: Text<'_>) -> anyhow::Result<()> {
        self.draw().await;
        self.paragraph(Tone::Bad, ["wrong", "错误"], text).await;
        self.explain();
        match self
            .prompt(["End your client. Then Enter tries again, q ends", "请先停止客户端。回车重试，q 退出"])
            .await
        {
            Some(Key::Next | Key::Back) => Err(Interrupted::Back.into()),
            _ => self.verify(false, text).await,
        }
    }

    /// Says why.
    pub(super) async fn because(&self, text: Text<'_>) {
        self.paragraph(Tone::Plain, ["why", "原因"], text).await;
    }

    /// Names a command that shows the same. What it sends must go to another topic: the lesson counts its messages.
    pub(super) async fn see(&self, command: &str) {
        self.command(["see also", "命令"], command).await;
    }

    /// Shows the code that does what the step did, and the command of Apache's `mqadmin` for it.
    pub(super) async fn by_hand(&self, snippet: Snippet, mqadmin: &str) {
        self.code(snippet);
        self.see(&format!("mqadmin {mqadmin} -n {}", self.namesrv)).await;
    }

    /// Shows code in the languages that the reader wants.
    pub(super) fn code(&self, snippet: Snippet) {
        let snippets = snippet.written_in(&self.code, self.programs);
        if !snippets.is_empty() {
            self.show(Part::Code { snippets });
        }
    }

    /// Shows something to type.
    pub(super) async fn command(&self, label: Text<'_>, text: &str) {
        self.show(Part::Command { label: self.say(label).to_owned(), text: text.to_owned() });
        self.read(text).await;
    }

    /// Shows a paragraph.
    pub(super) async fn paragraph(&self, tone: Tone, label: Text<'_>, text: Text<'_>) {
        self.show(Part::Text { label: self.say(label).to_owned(), tone, text: self.say(text).to_owned() });
        self.read(self.say(text)).await;
    }

    fn is_shown(&self) -> bool {
        self.steps.len() >= self.first_shown
    }

    fn heading(&self, text: &str) {
        self.screen.print(&[String::new(), terminal::page().painted(Tone::Strong, text)]);
    }

    fn show(&self, part: Part) {
        if self.is_shown() {
            self.screen.print(&terminal::page().lines(&part));
            self.slide.send_modify(|slide| slide.parts.push(part));
        }
    }

    /// Shows how messages moved, then the step's own drawings in that place; if it has none, the last frame stays.
    async fn draw(&self) {
        let (mut drawings, moves) = (self.drawings.take(), self.trace.take_moves());
        if !self.is_shown() {
            return;
        }
        let frames = match drawings.first() {
            Some(Part::Sequence { actors, rows }) => motion::sequence(actors, rows),
            _ => motion::lanes(&moves, self.language, self.caption),
        };
        for frame in &frames {
            self.screen.flash(&terminal::page().lines(frame));
            self.slide.send_modify(|slide| slide.parts.push(frame.clone()));
            if self.pauses_for_animations {
                self.clock.sleep(FRAME_TIME_MAX.min(ANIMATION_TIME_MAX / frames.len() as u32)).await;
            }
            self.slide.send_modify(|slide| drop(slide.parts.pop()));
        }
        if drawings.is_empty() {
            drawings.extend(frames.last().cloned());
        }
        for (at, drawing) in drawings.into_iter().enumerate() {
            if at > 0 {
                self.screen.print(&[String::new()]);
            }
            self.show(drawing);
        }
    }

    /// Shows the frames and bytes of the step that ends, if they are wanted.
    fn explain(&mut self) {
        if self.explains {
            let (frames, disk) =
                (explain::frames(&self.trace.take_exchanges()), self.disk.changes(self.language));
            for (label, lines) in [(["frames", "报文"], frames), (["on disk", "磁盘"], disk)] {
                if !lines.is_empty() {
                    self.show(Part::Listing { label: self.say(label).to_owned(), lines });
                }
            }
        }
    }

    /// Gives the reader time for a text.
    async fn read(&self, text: &str) {
        if self.pauses_for_texts && self.screen.check().is_ok() {
            self.clock.sleep(READING * page::width(text) as u32).await;
        }
    }

    /// Lets the reader say where to go from a step that was shown.
    async fn navigate(&mut self) -> anyhow::Result<()> {
        self.screen.check()?;
        if !self.is_shown() {
            return Ok(());
        }
        match self.prompt(["Enter goes on, b goes back, q ends", "回车继续，b 返回上一步，q 退出"]).await
        {
            None | Some(Key::Next) => Ok(()),
            Some(Key::Quit) => Err(Interrupted::Quit.into()),
            Some(Key::Back) => {
                self.first_shown = if self.has_user_client { 1 } else { (self.steps.len() - 1).max(1) };
                Err(Interrupted::Back.into())
            }
        }
    }

    /// Waits for a key; `None` when there is nobody to press one.
    async fn prompt(&mut self, text: Text<'_>) -> Option<Key> {
        let lines = [String::new(), format!("  {}", terminal::page().painted(Tone::Plain, self.say(text)))];
        let keys = self.keys.as_mut()?;
        keys.forget();
        if !self.screen.flash(&lines) {
            self.screen.print(&lines);
        }
        let key = keys.next().await;
        self.screen.print(&[]);
        key
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A claim that does not hold ends the lesson, also in a step that is not shown, and the error names it.
    #[tokio::test]
    async fn a_false_claim_ends_the_lesson() {
        let mut stage =
            Stage::new(&DemoArgs { fast: true, lang: Some(Language::En), ..DemoArgs::default() }, &[]);
        stage.first_shown = 2;
        stage.claim(["Title", "标题"], ["Water is dry.", "水是干的。"]).await.unwrap();
        let error = stage.verify(false, ["it is", "是"]).await.unwrap_err().to_string();
        assert_eq!(error, "this claim does not hold: Water is dry.");
        stage.verify(true, ["it is", "是"]).await.unwrap();
    }
}
