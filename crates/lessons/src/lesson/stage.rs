//! Presents a lesson in the reader's language and at the reader's pace.
//!
//! Whatever a lesson says becomes a [`Part`], which goes both to the terminal and to the console's page. Steps that only lead
//! up to the one that the reader went back to run silently. A step and its prompt must fit 80 × 24 in every language.

use std::cell::{Cell, RefCell};
use std::io::{self, IsTerminal as _, Write as _};
use std::time::Duration;

use anyhow::Context as _;
use tokio::sync::{mpsc, watch};

use super::catalog::Lesson;
use super::explain::{self, Disk};
use super::motion::{self, Caption};
use super::name_of;
use super::snippets::{Code, Programs, Snippet};
use super::terminal::{self, Key, Keys, Screen};
use crate::clients::Context;
use crate::clients::events::Events;
use crate::clients::trace::Trace;
use crate::language::{Language, Text};
use crate::{DemoArgs, page};
use rmq_lite_admin::lesson::{Lane, Part, Row, Slide, State, Tone};
use rmq_lite_system::clock::Clock;

/// How long a person reads one column.
const READING: Duration = Duration::from_millis(45);
/// How long one frame of an animation is shown at most, and all of them together.
const FRAME_TIME_MAX: Duration = Duration::from_millis(350);
const ANIMATION_TIME_MAX: Duration = Duration::from_secs(4);

/// The reader does not want the next step.
#[derive(Debug, thiserror::Error)]
pub(super) enum Interrupted {
    #[error("the reader went back")]
    Back,
    #[error("the reader quit")]
    Quit,
}

/// Where a lesson is shown, and what advances it besides the console.
enum Mode {
    /// On standard output, without waiting.
    Automatic,
    /// On standard output, waiting for a key after each step.
    Keyboard(Keys),
    /// On the console of the parent process, which reads slides from standard output.
    Hosted,
}

/// Presents a lesson.
pub(super) struct Stage {
    /// The machine's time, which no lesson moves.
    pub(super) clock: Clock,
    /// How moving drawings write a message.
    pub(super) caption: Caption,
    /// The files that `--explain` reads.
    pub(super) disk: Disk,
    language: Language,
    /// The programming languages that the terminal shows.
    code: Vec<Code>,
    programs: Programs,
    explains: bool,
    /// Whether the reader's client takes part, so that no step can run silently.
    has_user_client: bool,
    /// Whether there is time to read each text, and to watch each drawing move.
    pauses_for_texts: bool,
    pauses_for_animations: bool,
    mode: Mode,
    screen: Screen,
    /// Lines that the current step has printed.
    printed: Cell<usize>,
    /// The current step, and the channel that takes it to the console.
    slide: RefCell<Slide>,
    slides: watch::Sender<Option<Slide>>,
    /// Next and Back from the console.
    clicks: mpsc::Receiver<Key>,
    trace: Trace,
    events: Events,
    /// The addresses and the name of the lesson's server.
    namesrv: String,
    web: String,
    server_name: String,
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
    pub(super) fn new(
        args: &DemoArgs,
        programs: Programs,
        slides: watch::Sender<Option<Slide>>,
        clicks: mpsc::Receiver<Key>,
        is_hosted: bool,
    ) -> Self {
        let has_reader = io::stdout().is_terminal() && io::stdin().is_terminal();
        let waits = is_hosted || args.step || (has_reader && !args.auto && !args.fast);
        Self {
            clock: Clock::new(),
            caption: |message| message.key.clone(),
            disk: Disk::default(),
            language: args.language(),
            code: args.code.clone(),
            programs,
            explains: args.explain,
            has_user_client: false,
            pauses_for_texts: args.auto && !args.fast,
            pauses_for_animations: (args.auto || waits) && !args.fast,
            mode: match (is_hosted, waits) {
                (true, _) => Mode::Hosted,
                (false, true) => Mode::Keyboard(Keys::listen()),
                (false, false) => Mode::Automatic,
            },
            screen: Screen::default(),
            printed: Cell::new(0),
            slide: RefCell::default(),
            slides,
            clicks,
            trace: Trace::default(),
            events: Events::default(),
            namesrv: String::new(),
            web: String::new(),
            server_name: String::new(),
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
    pub(super) fn open(
        &mut self,
        lesson: Lesson,
        step_count: usize,
        has_user_client: bool,
        context: &Context,
    ) {
        (self.trace, self.events) = (context.trace.clone(), context.events.clone());
        (self.namesrv, self.web) = (context.namesrv.clone(), context.web.clone());
        self.server_name.clone_from(&context.host.addresses().name);
        self.disk = Disk::of(&context.host);
        self.caption = |message| message.key.clone();
        self.has_user_client = has_user_client;
        self.steps.clear();
        self.drawings.take();
        self.blank(lesson);
        self.slide.get_mut().step_count = step_count;

        let query = self.say(["", "?lang=zh"]);
        let link = format!("{}/{query}#/lessons/{}", self.web, name_of(&lesson));
        let title = terminal::page().painted(Tone::Strong, self.say(lesson.title()));
        self.print(&[
            String::new(),
            title,
            format!("  {}{link}", self.say(["In a browser: ", "在浏览器中查看："])),
        ]);
    }

    /// Clears the console's page until the first step of a lesson is shown.
    pub(super) fn blank(&self, lesson: Lesson) {
        self.slide.replace(lesson.blank_slide(self.language));
        self.publish(None);
    }

    /// Makes the next run show its first step, and discards pending clicks.
    pub(super) fn rewind(&mut self) {
        self.first_shown = 1;
        while self.clicks.try_recv().is_ok() {}
    }

    /// Makes the next run show the current step in this language. Returns whether the language has changed.
    pub(super) fn translate(&mut self, language: Language) -> bool {
        self.resume_at(self.steps.len().max(self.first_shown));
        std::mem::replace(&mut self.language, language) != language
    }

    fn resume_at(&mut self, step: usize) {
        self.first_shown = if self.has_user_client { 1 } else { step.max(1) };
    }

    /// Lets the reader look around before the server stops.
    pub(super) async fn close(&mut self) -> anyhow::Result<()> {
        self.explain();
        let text = [
            "All claims held. The lesson's server and data are deleted on exit.",
            "所有论断都成立。退出时将删除本课的服务及其数据。",
        ];
        self.paragraph(Tone::Strong, ["done", "完成"], text).await;
        self.navigate(State::Finished).await
    }

    /// Ends a run with an error. A hosted lesson has no terminal for it, so it shows the error and waits for Back or Restart.
    pub(super) async fn fail(&mut self, cause: anyhow::Error) -> anyhow::Result<()> {
        if cause.is::<Interrupted>() {
            return Err(cause);
        }
        let was_paused = !matches!(self.mode, Mode::Automatic) || self.pauses_for_texts;
        let cause = if was_paused && !self.has_user_client && !cause.is::<io::Error>() {
            let advice = self.say([
                "If you have changed the lesson's topics, groups or clock, that may be the cause; restart the lesson.",
                "如果你改动过本课的 Topic、消费者组或时钟，原因可能在此；请重新开始本课。",
            ]);
            anyhow::anyhow!("{cause:#}\n{advice}")
        } else {
            cause
        };
        if !matches!(self.mode, Mode::Hosted) {
            return Err(cause);
        }
        self.first_shown = self.steps.len();
        self.paragraph(Tone::Bad, ["error", "错误"], [&format!("{cause:#}"); 2]).await;
        self.navigate(State::Failed).await
    }

    /// Starts a step with what it claims, once the reader is done with the one before.
    pub(super) async fn claim(&mut self, title: Text<'_>, claim: Text<'_>) -> anyhow::Result<()> {
        if !self.steps.is_empty() {
            self.explain();
            self.navigate(State::Waiting).await?;
        }
        self.steps.push(self.say(title).to_owned());
        self.say(claim).clone_into(&mut self.claim);
        if self.is_shown() {
            let slide = self.slide.get_mut();
            (slide.steps, slide.parts, slide.state) = (self.steps.clone(), Vec::new(), State::Running);
            self.print(&[String::new()]);
            self.print_step();
        }
        self.paragraph(Tone::Strong, ["claim", "论断"], claim).await;
        self.screen.check()
    }

    /// Says what is done next.
    pub(super) async fn act(&self, text: Text<'_>) {
        self.paragraph(Tone::Plain, ["action", "做法"], text).await;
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
        self.paragraph(Tone::Good, ["result", "结果"], text).await;
        Ok(())
    }

    /// Shows what the reader's own client did wrong. The error says whether the reader tries again or the lesson ends.
    pub(super) async fn wrong(&mut self, text: Text<'_>) -> anyhow::Result<()> {
        self.draw().await;
        self.paragraph(Tone::Bad, ["error", "错误"], text).await;
        self.explain();
        self.set_state(State::Failed);
        let hint =
            ["Stop your client first.  Enter: retry  q: quit", "请先停止客户端。  回车：重试  q：退出"];
        loop {
            match self.prompt(self.say(hint), true).await {
                Some(Key::Code) => self.switch_code(),
                Some(Key::Next | Key::Back | Key::Restart) => return Err(Interrupted::Back.into()),
                Some(Key::Quit) | None => return self.verify(false, text).await,
            }
        }
    }

    /// Says why.
    pub(super) async fn because(&self, text: Text<'_>) {
        self.paragraph(Tone::Plain, ["why", "原因"], text).await;
    }

    /// Suggests an `rmq-lite` command for the lesson's server. It must send only to other topics: the lesson counts its messages.
    pub(super) async fn see(&self, arguments: &str) {
        self.command(&format!("rmq-lite {arguments} --name {}", self.server_name)).await;
    }

    /// Suggests a GET request to a resource below `/api/v1`.
    pub(super) async fn see_resource(&self, path: &str) {
        self.command(&format!("curl {}/api/v1/{path}", self.web)).await;
    }

    /// Shows the code that does what the step did, and the `mqadmin` command that shows its effect.
    pub(super) async fn by_hand(&self, snippet: Snippet, mqadmin: &str) {
        self.code(snippet);
        self.command(&format!("rmq-lite mqadmin {mqadmin} -n {}", self.namesrv)).await;
    }

    /// Shows a code snippet, unless the reader has turned them off.
    pub(super) fn code(&self, snippet: Snippet) {
        if self.has_code() {
            self.show(Part::Code { snippets: snippet.written_in(&self.code, self.programs) });
        }
    }

    /// Shows a command that can be pasted into a shell.
    pub(super) async fn command(&self, text: &str) {
        self.show(Part::Command { label: self.say(["run", "命令"]).to_owned(), text: text.to_owned() });
        self.read(text).await;
    }

    /// Shows a paragraph.
    pub(super) async fn paragraph(&self, tone: Tone, label: Text<'_>, text: Text<'_>) {
        self.show(Part::Text { label: self.say(label).to_owned(), tone, text: self.say(text).to_owned() });
        self.read(self.say(text)).await;
    }

    fn has_code(&self) -> bool {
        self.code.iter().any(|code| *code != Code::None)
    }

    fn is_shown(&self) -> bool {
        self.steps.len() >= self.first_shown
    }

    fn show(&self, part: Part) {
        if self.is_shown() {
            self.print_part(&part, self.slide.borrow().parts.last());
            self.slide.borrow_mut().parts.push(part);
            self.publish(None);
        }
    }

    fn set_state(&self, state: State) {
        self.slide.borrow_mut().state = state;
        self.publish(None);
    }

    /// Sends the current step to the console, followed by a frame of an animation.
    fn publish(&self, frame: Option<&Part>) {
        let mut slide = self.slide.borrow().clone();
        slide.parts.extend(frame.cloned());
        if matches!(self.mode, Mode::Hosted) {
            send_to_parent(Some(&Slide { console: Some(self.web.clone()), ..slide.clone() }));
        }
        self.slides.send_replace(Some(slide));
    }

    fn print(&self, lines: &[String]) {
        if !matches!(self.mode, Mode::Hosted) {
            self.screen.print(lines);
            self.printed.set(self.printed.get() + lines.len());
        }
    }

    /// Prints the heading of the current step and its parts so far.
    fn print_step(&self) {
        let slide = self.slide.borrow();
        let (lesson, number, count) = (&slide.title, slide.steps.len(), slide.step_count);
        let title = slide.steps.last().map_or("", |title| title);
        let english = format!("{lesson}, step {number} of {count}: {title}");
        let chinese = format!("{lesson}，第 {number} 步，共 {count} 步：{title}");
        self.printed.set(0);
        self.print(&[terminal::page().painted(Tone::Strong, self.say([&english, &chinese]))]);
        for (at, part) in slide.parts.iter().enumerate() {
            self.print_part(part, slide.parts[..at].last());
        }
    }

    /// Prints a part; of code only the selected languages. A blank line separates two groups of lanes.
    fn print_part(&self, part: &Part, previous: Option<&Part>) {
        if matches!((previous, part), (Some(Part::Lanes { .. }), Part::Lanes { .. })) {
            self.print(&[String::new()]);
        }
        let mut part = part.clone();
        if let Part::Code { snippets } = &mut part {
            snippets.retain(|(name, _)| self.code.iter().any(|code| code.name() == name));
        }
        self.print(&terminal::page().lines(&part));
    }

    /// Prints the current step again with its code in the next language.
    fn switch_code(&mut self) {
        if self.has_code() {
            self.code = vec![Code::after(&self.code)];
            self.screen.take_back(self.printed.get());
            self.print_step();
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
            // A reader who has already clicked is not kept waiting.
            if self.pauses_for_animations && self.clicks.is_empty() {
                self.publish(Some(frame));
                self.clock.sleep(FRAME_TIME_MAX.min(ANIMATION_TIME_MAX / frames.len() as u32)).await;
            }
        }
        if drawings.is_empty() {
            drawings.extend(frames.last().cloned());
        }
        for drawing in drawings {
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
        if self.pauses_for_texts && self.is_shown() && self.clicks.is_empty() && self.screen.check().is_ok() {
            self.clock.sleep(READING * page::width(text) as u32).await;
        }
    }

    /// Lets the reader say where to go from a step that was shown.
    async fn navigate(&mut self, state: State) -> anyhow::Result<()> {
        self.screen.check()?;
        if !self.is_shown() {
            return Ok(());
        }
        self.set_state(state);
        let step = loop {
            match self.prompt(&self.key_hints(), state == State::Waiting).await {
                None | Some(Key::Next) => return Ok(()),
                Some(Key::Quit) => return Err(Interrupted::Quit.into()),
                Some(Key::Code) => self.switch_code(),
                Some(Key::Back) => break self.steps.len().saturating_sub(1),
                Some(Key::Restart) => break 1,
            }
        };
        self.resume_at(step);
        Err(Interrupted::Back.into())
    }

    /// Returns the line below a step: the keys, and the console's address.
    fn key_hints(&self) -> String {
        let moves = self.say(["Enter: next  b: back  r: restart", "回车：继续  b：后退  r：重来"]);
        let code = if self.has_code() {
            format!("{}{}  ", self.say(["c: ", "c："]), Code::after(&self.code).name())
        } else {
            String::new()
        };
        format!("{moves}  {code}{}  {}", self.say(["q: quit", "q：退出"]), self.web)
    }

    /// Waits for a key or a click; `None` when there is nobody to press one. A click on Next counts only if it is `clickable`, so
    /// that the console cannot end the lesson by accident.
    async fn prompt(&mut self, hint: &str, clickable: bool) -> Option<Key> {
        let counts = |key: &Key| clickable || *key != Key::Next;
        let Self { mode, clicks, screen, .. } = self;
        if matches!(mode, Mode::Automatic) {
            return clicks.try_recv().ok();
        }
        let click = async {
            loop {
                let key = clicks.recv().await?;
                if counts(&key) {
                    return Some(key);
                }
            }
        };
        let Mode::Keyboard(keys) = mode else { return click.await };
        let lines = [format!("  {}", terminal::page().painted(Tone::Plain, hint))];
        if keys.forget() {
            return Some(Key::Quit);
        }
        if !screen.flash(&lines) {
            screen.print(&lines);
        }
        let key = tokio::select! {
            key = keys.next() => key,
            Some(key) = click => Some(key),
        };
        screen.print(&[]);
        key
    }
}

impl Drop for Stage {
    fn drop(&mut self) {
        if matches!(self.mode, Mode::Hosted) {
            send_to_parent(None);
        }
    }
}

/// Writes a slide for the parent process. If that has exited, the closed input stops the lesson.
fn send_to_parent(slide: Option<&Slide>) {
    let line = serde_json::to_string(&slide).expect("a slide is always JSON") + "\n";
    let _ = io::stdout().write_all(line.as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A claim that does not hold ends the lesson, also in a step that is not shown, and the error names it.
    #[tokio::test]
    async fn a_false_claim_ends_the_lesson() {
        let args = DemoArgs { fast: true, lang: Some(Language::En), ..DemoArgs::default() };
        let mut stage = Stage::new(&args, &[], watch::Sender::default(), mpsc::channel(1).1, false);
        stage.first_shown = 2;
        stage.claim(["Title", "标题"], ["Water is dry.", "水是干的。"]).await.unwrap();
        let error = stage.verify(false, ["it is", "是"]).await.unwrap_err().to_string();
        assert_eq!(error, "this claim does not hold: Water is dry.");
        stage.verify(true, ["it is", "是"]).await.unwrap();
    }
}
