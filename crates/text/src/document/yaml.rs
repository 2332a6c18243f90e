//! Reads YAML with anchors, aliases and `<<` merges, and bounds what they expand to.

use std::cell::Cell;
use std::collections::{HashMap, HashSet};

use saphyr_parser::{Event, Parser, ScalarStyle, ScanError, Tag};

use super::node::{Content, Field, Node, colon_advice};
use super::tree::{Builder, DEPTH_MAX, too_deep};
use super::{Error, shown};
use crate::coded;

/// The copies that anchors and aliases make may take this many times the size of the text, within [`COPIES_MIB`].
const COPIES_FACTOR: usize = 64;
const COPIES_MIB: (usize, usize) = (4, 64);
/// Most punctuation that the parser may read ahead. It keeps every token of a `[...]` that could turn out to be a field name.
const LOOKAHEAD_MARKS_MAX: usize = 250_000;

pub(super) fn read(
    text: &str,
    first_line: usize,
    tree: &mut Builder<'_>,
    copies: &mut Copies,
) -> Result<(), Error> {
    if let Some(at) = text.find('\0') {
        // The parser would take it for the end of the text.
        let line = first_line + text[..at].matches('\n').count();
        return Err(Error::new(
            line,
            coded!("yaml-zero-byte", "the text contains a NUL byte; save it as UTF-8"),
        ));
    }
    let marks = Cell::new(0);
    let letters = text.chars().take_while(|letter| {
        marks.set(marks.get() + usize::from(letter.is_ascii_punctuation()));
        marks.get() <= LOOKAHEAD_MARKS_MAX
    });
    let mut anchors = Anchors { nodes: HashMap::new(), copies };
    // The anchor of each open list and object; 0 is none.
    let mut open = Vec::new();
    let mut line = first_line;
    let mut numbered_comments = numbered_comments(text).peekable();
    let mut follows_plain = false;
    for event in Parser::new_from_iter(letters) {
        if marks.replace(0) > LOOKAHEAD_MARKS_MAX {
            let text = coded!(
                "yaml-value-too-long",
                "one YAML value has more than {max} punctuation marks; write this file as JSON",
                max = LOOKAHEAD_MARKS_MAX
            );
            return Err(Error::new(line, text));
        }
        let (event, span) = event.map_err(|cause| syntax_error(text, first_line, &cause))?;
        line = first_line + span.start.line().saturating_sub(1);
        let plain = match &event {
            Event::Scalar(value, ScalarStyle::Plain, ..) => Some(&**value),
            _ => None,
        };
        if let Some((name, value)) = tree.pending_name().zip(plain) {
            let end = (span.end.line(), span.end.col());
            while numbered_comments.next_if(|start| *start < end).is_some() {}
            if follows_plain && value.is_empty() && name.contains([':', '=', '：']) {
                // YAML reads `{region:eu}` as one name without a value.
                let fix = colon_advice();
                return Err(Error::new(
                    line,
                    coded!("yaml-value-missing", "`{name}` has no value; {fix}", name = shown(name), fix),
                ));
            }
            if ["body", "text"].contains(&name) && numbered_comments.peek() == Some(&end) {
                return Err(Error::new(
                    line,
                    coded!(
                        "yaml-comment-in-value",
                        "YAML cuts off the value of `{name}` at the #; put the whole value in quotes, or \
                         start a comment with \"# \"",
                        name
                    ),
                ));
            }
        }
        follows_plain = plain.is_some();
        let (node, anchor) = match event {
            Event::Scalar(value, style, anchor, tag) => {
                check_tag(line, tag.as_deref())?;
                let is_plain = style == ScalarStyle::Plain && tag.is_none_or(|tag| tag.suffix != "str");
                let content = match &*value {
                    "" | "~" | "null" | "Null" | "NULL" if is_plain => Content::Null,
                    _ if is_plain => Content::Plain(value.into_owned()),
                    _ => Content::Quoted(value.into_owned()),
                };
                (Node { line, content }, anchor)
            }
            Event::SequenceStart(anchor, ref tag) | Event::MappingStart(anchor, ref tag) => {
                check_tag(line, tag.as_deref())?;
                let is_list = matches!(event, Event::SequenceStart(..));
                let empty = if is_list { Content::List(Vec::new()) } else { Content::Object(Vec::new()) };
                tree.open(line, empty, anchor != 0)?;
                open.push(anchor);
                continue;
            }
            Event::SequenceEnd | Event::MappingEnd => (merged(tree.close())?, open.pop().unwrap_or(0)),
            Event::Alias(anchor) => (anchors.copy(anchor, line, tree.depth())?, 0),
            _ => continue,
        };
        if anchor != 0 {
            anchors.keep(anchor, &node)?;
        }
        tree.add(node)?;
    }
    Ok(())
}

/// Returns the line and column of each single space before `#` and a digit. In `order #42` that is hardly meant as a comment.
fn numbered_comments(text: &str) -> impl Iterator<Item = (usize, usize)> {
    (1..).zip(text.lines()).filter(|(_, line)| line.contains(" #")).flat_map(|(number, line)| {
        let is_start = move |at: usize| matches!(line.as_bytes()[at..], [b' ', b'#', b'0'..=b'9', ..]);
        let starts = line.char_indices().enumerate().filter(move |(_, (at, _))| is_start(*at));
        starts.map(move |(column, _)| (number, column))
    })
}

fn check_tag(line: usize, tag: Option<&Tag>) -> Result<(), Error> {
    const KNOWN: [&str; 7] = ["str", "int", "float", "bool", "null", "map", "seq"];
    match tag {
        Some(tag) if tag.suffix == "binary" => Err(Error::new(
            line,
            coded!(
                "yaml-binary-unsupported",
                "`!!binary` is not supported; remove it and add `body_encoding: base64`"
            ),
        )),
        Some(tag) if !tag.is_yaml_core_schema() || !KNOWN.contains(&&*tag.suffix) => Err(Error::new(
            line,
            coded!(
                "yaml-tag-unsupported",
                "YAML reads a value that starts with ! as a type; put the value in quotes"
            ),
        )),
        _ => Ok(()),
    }
}

/// Counts the memory that the anchors and aliases of one text take.
pub(super) struct Copies {
    bytes: usize,
    mib_max: usize,
}

impl Copies {
    pub(super) fn allowed_for(text: &str) -> Self {
        Self { bytes: 0, mib_max: ((text.len() * COPIES_FACTOR) >> 20).clamp(COPIES_MIB.0, COPIES_MIB.1) }
    }

    fn count(&mut self, line: usize, bytes: usize) -> Result<(), Error> {
        self.bytes += bytes;
        if self.bytes <= self.mib_max << 20 {
            return Ok(());
        }
        let text = coded!(
            "yaml-aliases-too-large",
            "anchors and aliases expand to more than {max_mib} MiB; use fewer of them",
            max_mib = self.mib_max
        );
        Err(Error::new(line, text))
    }
}

struct Anchors<'a> {
    nodes: HashMap<usize, Node>,
    copies: &'a mut Copies,
}

impl Anchors<'_> {
    fn keep(&mut self, anchor: usize, node: &Node) -> Result<(), Error> {
        self.copies.count(node.line, size(node).0)?;
        self.nodes.insert(anchor, node.clone());
        Ok(())
    }

    fn copy(&mut self, anchor: usize, line: usize, depth: usize) -> Result<Node, Error> {
        let inside_itself = || {
            Error::new(
                line,
                coded!("yaml-alias-recursive", "an alias is inside the value that it refers to; remove it"),
            )
        };
        let (bytes, levels) = size(self.nodes.get(&anchor).ok_or_else(inside_itself)?);
        if depth + levels > DEPTH_MAX {
            return Err(too_deep(line));
        }
        self.copies.count(line, bytes)?;
        Ok(Node { line, ..self.nodes[&anchor].clone() })
    }
}

/// Returns the bytes that a node takes in memory, and how many lists and objects deep it is.
fn size(node: &Node) -> (usize, usize) {
    let own = size_of::<Field>();
    let add =
        |(bytes, levels): (usize, usize), inner: (usize, usize)| (bytes + inner.0, levels.max(inner.1 + 1));
    match &node.content {
        Content::Null => (own, 0),
        Content::Plain(text) | Content::Quoted(text) => (own + text.len(), 0),
        Content::List(nodes) => nodes.iter().map(size).fold((own, 1), add),
        Content::Object(fields) => {
            let names: usize = fields.iter().map(|field| field.name.len()).sum();
            fields.iter().map(|field| size(&field.value)).fold((own + names, 1), add)
        }
    }
}

/// Replaces `<<: *other` in an object by those members of `other` that the object does not have itself.
fn merged(mut node: Node) -> Result<Node, Error> {
    let merges = node.take_fields(|name| name == "<<");
    let Content::Object(fields) = &mut node.content else { return Ok(node) };
    if merges.is_empty() {
        return Ok(node);
    }
    let mut names: HashSet<String> = fields.iter().map(|field| field.name.clone()).collect();
    for Field { value, .. } in merges {
        let sources = match value.content {
            Content::List(sources) => sources,
            _ => vec![value],
        };
        for source in sources {
            let Content::Object(inherited) = source.content else {
                return Err(source.expected(
                    "<<",
                    coded!("yaml-alias-expected", "an alias of an object, such as *defaults"),
                ));
            };
            fields.extend(inherited.into_iter().filter(|field| names.insert(field.name.clone())));
        }
    }
    Ok(node)
}

/// Says whether a line's field name is followed by a full-width colon, or by a colon without a plain space.
fn has_odd_colon(line: &str) -> bool {
    let name = line.trim_start_matches([' ', '-']);
    let rest = name.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '_');
    let lacks_space =
        rest.strip_prefix(':').is_some_and(|value| value.starts_with(|c| c != ' ' && c != '\t'));
    rest.len() < name.len() && (lacks_space || rest.starts_with('：'))
}

/// Words the parser's complaint as what to change.
fn syntax_error(text: &str, first_line: usize, cause: &ScanError) -> Error {
    let says = |words: &[&str]| words.iter().any(|word| cause.info().contains(word));
    let has_odd_indentation =
        |line: &str| line[..line.len() - line.trim_start().len()].contains(|c| c != ' ');
    let numbered = || (1..).zip(text.lines());
    let marked = cause.marker().line();
    let mut place = numbered().take(marked.max(1)).last().unwrap_or((1, ""));
    // The parser marks the value before a tab, and the line after a colon that is none.
    let odd_colon =
        numbered().take(marked).skip(marked.saturating_sub(2)).find(|(_, line)| has_odd_colon(line));
    if says(&["tab"]) {
        place = numbered().skip(place.0 - 1).find(|(_, line)| has_odd_indentation(line)).unwrap_or(place);
    }
    let (number, source) = odd_colon.unwrap_or(place);
    let fix = if odd_colon.is_some() {
        coded!("yaml-fix-colon", "write an ASCII colon and a plain space after the field name")
    } else if has_odd_indentation(source) || says(&["tab"]) {
        coded!("yaml-fix-indentation", "indent with plain spaces, not tabs")
    } else if source.trim_start().starts_with("```") {
        coded!("yaml-fix-fence", "remove the Markdown fence around the text")
    } else if source.trim_start().starts_with("//") {
        coded!("yaml-fix-comment", "start a comment with #")
    } else if says(&["recursion"]) {
        return too_deep(first_line + number - 1);
    } else if says(&["anchor", "alias"]) {
        coded!(
            "yaml-fix-anchor",
            "define an anchor (&name) before its alias (*name), and put a value that starts with * or & in \
             quotes"
        )
    } else if says(&["escape"]) {
        coded!("yaml-fix-escape", "write a backslash in double quotes as \\\\, or use single quotes")
    } else if says(&["quoted"]) {
        coded!("yaml-fix-quote", "close the quote, and put the whole value inside it")
    } else if says(&["flow"]) {
        coded!(
            "yaml-fix-brackets",
            "separate the entries of [...] and {{...}} with commas, and close the bracket"
        )
    } else if says(&["mapping values"]) {
        coded!(
            "yaml-fix-colon-in-value",
            "put a value that contains \": \" in quotes, and check the indentation and the colon of the \
             line before"
        )
    } else if says(&["unexpected character"]) {
        coded!("yaml-fix-special-character", "put a value that starts with a special character in quotes")
    } else {
        coded!(
            "yaml-fix-fields",
            "write each field as `name: value`, aligned with the fields beside it, and put values with \
             special characters in quotes"
        )
    };
    Error::new(
        first_line + number - 1,
        coded!("yaml-syntax-error", "invalid YAML at `{found}`: {fix}", found = shown(source.trim()), fix),
    )
}
