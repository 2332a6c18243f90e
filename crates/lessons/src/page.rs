//! How a lesson looks at a terminal: lines that fit its width, also with Chinese characters, and drawings made of them.
//!
//! Takes parts of a step and returns lines. Nothing here knows what is taught.

use rmq_lite_admin::lesson::{Lane, Part, Row, Tone};

/// Columns of a sequence at least; of a sequence or a text at most, because longer lines are hard to read.
const COLUMNS: (usize, usize) = (80, 120);
/// Columns left of the first and right of the last lifeline of a sequence.
const MARGIN: usize = 10;
/// Columns of the word in front of a text, and the blanks around it.
const LABEL_COLUMNS: usize = 10;
/// Columns of the name of a lane, unless one is longer.
const LANE_COLUMNS: usize = 10;
/// Colours of orders and the like, as numbers of terminals; those that are easy to read.
const HUES: [&str; 5] = ["36", "33", "35", "32", "34"];

/// Makes lines for one terminal.
#[derive(Clone, Copy)]
pub(crate) struct Page {
    pub(crate) columns: usize,
    pub(crate) in_colour: bool,
}

impl Page {
    pub(crate) fn lines(self, part: &Part) -> Vec<String> {
        let room = |columns: usize| columns.saturating_sub(LABEL_COLUMNS).max(20);
        match &escaped(part.clone()) {
            Part::Text { label, tone, text } => {
                self.labelled(*tone, label, wrapped(text, room(self.columns.min(COLUMNS.1))))
            }
            // Without a label and unbroken, so that the whole line can be pasted.
            Part::Command { text, .. } => vec![format!("  {}", self.coloured(HUES[0], text))],
            Part::Listing { label, lines } => {
                let broken = lines.iter().flat_map(|line| {
                    let pieces = wrapped(line, room(self.columns) - 4).into_iter().enumerate();
                    pieces.map(|(at, piece)| if at == 0 { piece } else { format!("    {piece}") })
                });
                self.labelled(Tone::Plain, label, broken)
            }
            Part::Code { snippets } => self.code(snippets),
            Part::Lanes { lanes } => self.lanes(lanes),
            Part::Sequence { actors, rows } => {
                sequence(actors, rows, self.columns.clamp(COLUMNS.0, COLUMNS.1))
            }
        }
    }

    pub(crate) fn painted(self, tone: Tone, text: &str) -> String {
        let colour = match tone {
            Tone::Plain => "2",
            Tone::Strong => "1",
            Tone::Good => "32",
            Tone::Bad => "31",
        };
        self.coloured(colour, text)
    }

    fn coloured(self, colour: &str, text: &str) -> String {
        if self.in_colour { format!("\u{1b}[{colour}m{text}\u{1b}[0m") } else { text.to_owned() }
    }

    fn labelled(self, tone: Tone, label: &str, lines: impl IntoIterator<Item = String>) -> Vec<String> {
        let mut front = self.painted(tone, &padded(&format!("  {label}"), LABEL_COLUMNS));
        lines
            .into_iter()
            .map(|line| std::mem::replace(&mut front, padded("", LABEL_COLUMNS)) + &line)
            .collect()
    }

    /// Puts snippets side by side if there is room for that, else one below the other.
    fn code(self, snippets: &[(String, String)]) -> Vec<String> {
        let columns = |code: &str| code.lines().map(width).max().unwrap_or(0) + 3;
        let together: usize = snippets.iter().map(|(_, code)| columns(code)).sum();
        if snippets.len() == 1 || LABEL_COLUMNS + together > self.columns {
            let lines = |(name, code): &(String, String)| {
                self.labelled(Tone::Plain, name, code.lines().map(str::to_owned))
            };
            return snippets.iter().flat_map(lines).collect();
        }
        let height = snippets.iter().map(|(_, code)| code.lines().count()).max().unwrap_or(0);
        let mut lines = vec![padded("", LABEL_COLUMNS); 1 + height];
        for (name, code) in snippets {
            let cells = std::iter::once(&**name).chain(code.lines()).chain(std::iter::repeat(""));
            for (line, cell) in lines.iter_mut().zip(cells) {
                line.push_str(&padded(cell, columns(code)));
            }
        }
        lines[0] = self.painted(Tone::Plain, lines[0].trim_end());
        lines.iter().map(|line| line.trim_end().to_owned()).collect()
    }

    fn lanes(self, lanes: &[Lane]) -> Vec<String> {
        let names = lanes.iter().map(|lane| width(&lane.name)).fold(LANE_COLUMNS, usize::max);
        let start = |name: &str| (format!("  {} │", padded(name, names)), names + 4);
        let mut lines = Vec::new();
        for lane in lanes {
            let (mut line, mut used) = start(&lane.name);
            for item in &lane.items {
                if used + 1 + width(item) > self.columns {
                    lines.push(line);
                    (line, used) = start("");
                }
                let kind = item.split('·').next().unwrap_or_default();
                let hue = HUES[kind.bytes().map(usize::from).sum::<usize>() % HUES.len()];
                let hue = match item.rsplit('·').next() {
                    Some("✗") => "1;31",
                    Some("…") => "2",
                    _ => hue,
                };
                line = line + " " + &self.coloured(hue, item);
                used += 1 + width(item);
            }
            lines.push(line);
        }
        lines
    }
}

/// Escapes the control characters in a part, which may quote the user's own clients.
fn escaped(mut part: Part) -> Part {
    let texts: Vec<&mut String> = match &mut part {
        Part::Text { text, .. } | Part::Command { text, .. } => vec![text],
        Part::Listing { lines, .. } => lines.iter_mut().collect(),
        Part::Code { snippets } => snippets.iter_mut().map(|(_, code)| code).collect(),
        Part::Lanes { lanes } => {
            lanes.iter_mut().flat_map(|lane| lane.items.iter_mut().chain([&mut lane.name])).collect()
        }
        Part::Sequence { actors, rows } => {
            actors.iter_mut().chain(rows.iter_mut().map(|(_, _, text)| text)).collect()
        }
    };
    for text in texts {
        *text = rmq_lite_text::escape::lines(text).into_owned();
    }
    part
}

fn padded(text: &str, columns: usize) -> String {
    let mut line = text.to_owned();
    fill(&mut line, columns, ' ');
    line
}

/// Characters that take two columns. It is not the whole table of Unicode, but enough for our texts.
fn is_wide(character: char) -> bool {
    ('\u{2E80}'..='\u{FFE6}').contains(&character)
}

/// Returns how many columns a text takes.
pub(crate) fn width(text: &str) -> usize {
    text.chars().map(|character| if is_wide(character) { 2 } else { 1 }).sum()
}

/// Breaks a text into lines: at blanks, and between Chinese characters unless a punctuation mark would begin a line.
pub(crate) fn wrapped(text: &str, columns: usize) -> Vec<String> {
    let (mut lines, mut piece) = (vec![String::new()], String::new());
    let mut characters = text.chars().peekable();
    while let Some(character) = characters.next() {
        piece.push(character);
        let may_break = characters.peek().is_none_or(|next| {
            let is_between = (is_wide(character) || is_wide(*next)) && *next != ' ';
            character == ' ' || (is_between && character != '（' && !"，。、；：？！）”".contains(*next))
        });
        // A word that is longer than a line is broken anywhere.
        if !may_break && width(&piece) < columns {
            continue;
        }
        let line = lines.last_mut().expect("there is one from the beginning");
        if !line.is_empty() && width(line) + width(piece.trim_end()) > columns {
            line.truncate(line.trim_end().len());
            lines.push(std::mem::take(&mut piece));
        } else {
            line.push_str(&std::mem::take(&mut piece));
        }
    }
    lines
}

/// Draws who says what to whom: a lifeline for each of `actors`, and the rows from top to bottom.
fn sequence(actors: &[String], rows: &[Row], columns: usize) -> Vec<String> {
    let gap = (columns - 2 * MARGIN) / (actors.len() - 1).max(1);
    let column_of = |actor: usize| MARGIN + actor * gap;
    let mut head = String::new();
    for (at, name) in actors.iter().enumerate() {
        fill(&mut head, column_of(at) - width(name) / 2, ' ');
        head.push_str(name);
    }
    let mut lines = vec![head];
    let mut rows = rows.iter().peekable();
    while let Some((from, to, text)) = rows.next() {
        // A note shares the line of the arrow before it, if it is beside that arrow's right end.
        let note = if from == to {
            Some((*from, text))
        } else {
            rows.next_if(|(at, same, _)| at == same && at == from.max(to)).map(|(at, _, text)| (*at, text))
        };
        let mut line = String::new();
        for at in 0..actors.len() {
            let is_crossed = (from.min(to) + 1..=*from.max(to)).contains(&at);
            if !is_crossed {
                fill(&mut line, column_of(at), ' ');
            }
            if width(&line) > column_of(at) {
                continue; // a note is so long that it covers this lifeline
            }
            line.push('│');
            if let Some((_, note)) = note.filter(|(beside, _)| *beside == at) {
                line.push(' ');
                line.push_str(note);
            } else if at == *from.min(to) && from != to {
                let end = column_of(*from.max(to));
                let label = format!(" {text} ");
                line.push(if from < to { '─' } else { '<' });
                let free = (end - width(&line)).saturating_sub(width(&label) + 1);
                let middle = width(&line) + free / 2;
                fill(&mut line, middle, '─');
                line.push_str(&label);
                fill(&mut line, end - 1, '─');
                line.push(if from < to { '>' } else { '─' });
            }
        }
        lines.push(line);
    }
    lines
}

fn fill(line: &mut String, until: usize, with: char) {
    line.extend(std::iter::repeat_n(with, until.saturating_sub(width(line))));
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lines are full, and no line begins with a punctuation mark.
    #[test]
    fn lines_end_in_time() {
        assert_eq!(wrapped("one two three", 7), ["one two", "three"]);
        assert_eq!(wrapped("队列内有序，整体无序。", 10), ["队列内有", "序，整体无", "序。"]);
        assert_eq!(wrapped("一个 Topic 两个队列", 10), ["一个 Topic", "两个队列"]);
    }

    /// Arrows go from one lifeline to the other, whatever the width of the characters.
    #[test]
    fn arrows_meet_lifelines() {
        let rows = [(0, 1, "half".to_owned()), (1, 1, "半消息".to_owned()), (2, 0, "提交".to_owned())];
        let lines = sequence(&["producer", "server", "消费者"].map(str::to_owned), &rows, 80);
        let column_of = |line: &str, wanted: char| {
            let found = line.char_indices().filter(|(_, character)| *character == wanted);
            found.map(|(at, _)| width(&line[..at])).collect::<Vec<_>>()
        };
        assert_eq!(
            (column_of(&lines[1], '│'), column_of(&lines[1], '>')),
            (vec![10, 40, 70], vec![39]),
            "{lines:#?}"
        );
        assert!(lines[1].contains(">│ 半消息"), "{lines:#?}");
        assert_eq!(
            (column_of(&lines[2], '│'), column_of(&lines[2], '<')),
            (vec![10, 70], vec![11]),
            "{lines:#?}"
        );
    }
}
