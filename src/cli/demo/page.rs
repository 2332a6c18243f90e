//! How a lesson looks: lines of at most 80 columns, also with Chinese letters, and drawings made of them.
//!
//! Takes texts and returns lines without colours. Nothing here knows what is taught.

/// Columns of a line.
pub(super) const COLUMNS: usize = 80;
/// Columns left of the first and right of the last lifeline of a sequence.
const MARGIN: usize = 10;

/// Letters that take two columns. It is not the whole table of Unicode, but enough for our texts.
fn is_wide(letter: char) -> bool {
    ('\u{2E80}'..='\u{FFE6}').contains(&letter)
}

/// Returns how many columns a text takes.
pub(super) fn width(text: &str) -> usize {
    text.chars().map(|letter| if is_wide(letter) { 2 } else { 1 }).sum()
}

/// Breaks a text into lines: at blanks, and between Chinese letters unless a punctuation mark would begin a line.
pub(in crate::cli) fn wrapped(text: &str, columns: usize) -> Vec<String> {
    let (mut lines, mut piece) = (vec![String::new()], String::new());
    let mut letters = text.chars().peekable();
    while let Some(letter) = letters.next() {
        piece.push(letter);
        let may_break = letters.peek().is_none_or(|next| {
            let is_between = (is_wide(letter) || is_wide(*next)) && *next != ' ';
            letter == ' ' || (is_between && letter != '（' && !"，。、；：？！）".contains(*next))
        });
        if !may_break {
            continue;
        }
        let line = lines.last_mut().expect("there is one from the beginning");
        if width(line) + width(piece.trim_end()) > columns {
            line.truncate(line.trim_end().len());
            lines.push(std::mem::take(&mut piece));
        } else {
            line.push_str(&std::mem::take(&mut piece));
        }
    }
    lines
}

/// One line of a sequence: who does something to whom; the same number twice is a note beside that one.
pub(super) type Row = (usize, usize, String);

/// Draws who says what to whom: a lifeline for each of `actors`, and the rows from top to bottom.
pub(super) fn sequence(actors: &[&str], rows: &[Row]) -> Vec<String> {
    let gap = (COLUMNS - 2 * MARGIN) / (actors.len() - 1).max(1);
    let place = |actor: usize| MARGIN + actor * gap;
    let mut head = String::new();
    for (at, name) in actors.iter().enumerate() {
        fill(&mut head, place(at) - width(name) / 2, ' ');
        head.push_str(name);
    }
    let mut lines = vec![head];
    for (from, to, text) in rows {
        let mut line = String::new();
        for at in 0..actors.len() {
            let is_crossed = (from.min(to) + 1..=*from.max(to)).contains(&at);
            if !is_crossed {
                fill(&mut line, place(at), ' ');
            }
            if width(&line) > place(at) {
                continue; // a note is so long that it covers this lifeline
            }
            line.push('│');
            if from == to && at == *from {
                line.push(' ');
                line.push_str(text);
            } else if at == *from.min(to) && from != to {
                let end = place(*from.max(to));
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

    /// Arrows go from one lifeline to the other, whatever the letters.
    #[test]
    fn arrows_meet_lifelines() {
        let rows = [(0, 1, "half".to_owned()), (1, 1, "半消息".to_owned()), (2, 0, "提交".to_owned())];
        let lines = sequence(&["producer", "server", "消费者"], &rows);
        let place = |line: &str, wanted: char| {
            let found = line.char_indices().filter(|(_, letter)| *letter == wanted);
            found.map(|(at, _)| width(&line[..at])).collect::<Vec<_>>()
        };
        assert_eq!(
            (place(&lines[1], '│'), place(&lines[1], '>')),
            (vec![10, 40, 70], vec![39]),
            "{lines:#?}"
        );
        assert_eq!(place(&lines[2], '│'), [10, 40, 70], "{lines:#?}");
        assert_eq!((place(&lines[3], '│'), place(&lines[3], '<')), (vec![10, 70], vec![11]), "{lines:#?}");
    }
}
