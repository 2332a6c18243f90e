//! Builds [`Node`]s from the events of either syntax, within limits, and passes each item on as soon as it is complete.

use super::node::{Content, Field, Node, same_name};
use super::{Error, Item, Sink, shown};
use crate::coded;
use crate::suggest::{advice, nearest};

/// Most lists and objects inside each other.
pub(super) const DEPTH_MAX: usize = 64;
/// Most names and values of one item.
const VALUES_MAX: usize = 500_000;
/// Members beside the sections that mean nothing as input: the paging fields of `GET /messages`.
const IGNORED: [&str; 3] = ["cursor", "older", "newer"];

pub(super) struct Builder<'a> {
    sections: &'a [&'static str],
    each: Sink<'a>,
    /// The lists and objects that are not closed yet, the outermost first.
    open: Vec<Open>,
    /// Names and values in memory.
    values: usize,
}

struct Open {
    node: Node,
    /// The name whose value comes next in an object, and its line.
    name: Option<(usize, String)>,
    /// Whether the elements of this list are passed on and not kept.
    is_streamed: bool,
    section: Option<&'static str>,
    values_before: usize,
}

impl<'a> Builder<'a> {
    pub(super) fn new(sections: &'a [&'static str], each: Sink<'a>) -> Self {
        Self { sections, each, open: Vec::new(), values: 0 }
    }

    pub(super) fn depth(&self) -> usize {
        self.open.len()
    }

    /// Returns the name whose value comes next.
    pub(super) fn pending_name(&self) -> Option<&str> {
        self.open.last()?.name.as_ref().map(|(_, name)| &**name)
    }

    /// Starts an empty list or object. With `keep`, [`Self::close`] returns all of it.
    pub(super) fn open(&mut self, line: usize, content: Content, keep: bool) -> Result<(), Error> {
        if self.open.len() >= DEPTH_MAX {
            return Err(too_deep(line));
        }
        let section = match &self.open[..] {
            [Open { name: Some((_, name)), node, .. }] if !is_marked_as_item(node) => self.section(name),
            _ => None,
        };
        let is_streamed =
            matches!(content, Content::List(_)) && !keep && (self.open.is_empty() || section.is_some());
        let node = Node { line, content };
        self.open.push(Open { node, name: None, is_streamed, section, values_before: self.values });
        Ok(())
    }

    /// Ends the innermost list or object, which the caller then passes to [`Self::add`].
    pub(super) fn close(&mut self) -> Node {
        self.open.pop().expect("a parser closes only what it has opened").node
    }

    /// Adds a complete value, or the name of an object's next member.
    pub(super) fn add(&mut self, node: Node) -> Result<(), Error> {
        self.values += 1;
        if self.values > VALUES_MAX {
            return Err(node.error(coded!(
                "entry-too-large",
                "one entry has more than {max} names and values; write a large body as a string",
                max = VALUES_MAX
            )));
        }
        let Some(parent) = self.open.last_mut() else {
            self.values = 0;
            return self.finish(node);
        };
        if parent.is_streamed {
            self.values = parent.values_before;
            let section = parent.section;
            return self.emit(section, node);
        }
        match (&mut parent.node.content, parent.name.take()) {
            (Content::Object(fields), Some((line, name))) => fields.push(Field { line, name, value: node }),
            (Content::Object(_), None) => match node.content {
                Content::Plain(name) | Content::Quoted(name) => parent.name = Some((node.line, name)),
                Content::Null => parent.name = Some((node.line, "null".to_owned())),
                _ => {
                    let text = coded!(
                        "field-name-not-text",
                        "a field name is a list or an object; put a value that starts with {{ or [ in quotes"
                    );
                    return Err(Error::new(node.line, text));
                }
            },
            (Content::List(nodes), _) => nodes.push(node),
            _ => unreachable!("only lists and objects are opened"),
        }
        Ok(())
    }

    fn section(&self, name: &str) -> Option<&'static str> {
        self.sections.iter().copied().find(|section| same_name(section, name))
    }

    /// Passes on a value, or each element of a list.
    fn emit_all(&mut self, section: Option<&'static str>, node: Node) -> Result<(), Error> {
        match node.content {
            Content::List(nodes) => nodes.into_iter().try_for_each(|node| self.emit(section, node)),
            _ => self.emit(section, node),
        }
    }

    fn emit(&mut self, section: Option<&'static str>, node: Node) -> Result<(), Error> {
        if node.is_null() { Ok(()) } else { (self.each)(Item { section, node }) }
    }

    /// Passes on what is left of a top-level value.
    fn finish(&mut self, node: Node) -> Result<(), Error> {
        let is_item = is_marked_as_item(&node);
        match node.content {
            Content::Object(fields) if !is_item && self.are_sections(&fields) => {
                for Field { line, name, value } in fields {
                    if let Some(section) = self.section(&name) {
                        self.emit_all(Some(section), value)?;
                    } else if !is_ignored(&name) {
                        let (fix, name) = (advice(&name, self.sections), shown(&name));
                        return Err(Error::new(
                            line,
                            coded!("section-unknown", "unknown section `{name}`; {fix}", name, fix),
                        ));
                    }
                }
                Ok(())
            }
            _ => self.emit_all(None, node),
        }
    }

    /// Says whether a top-level object holds sections, perhaps misspelt, and is not an item itself.
    fn are_sections(&self, fields: &[Field]) -> bool {
        let is_list_of_section = |field: &Field| {
            matches!(field.value.content, Content::List(_))
                && nearest(&field.name, self.sections.iter().copied()).is_some()
        };
        let is_known = |field: &Field| self.section(&field.name).is_some() || is_ignored(&field.name);
        fields.iter().any(is_list_of_section) || (!fields.is_empty() && fields.iter().all(is_known))
    }
}

/// Says whether an object is a line of an export or a printed message, whose lists are never sections.
fn is_marked_as_item(node: &Node) -> bool {
    let Content::Object(fields) = &node.content else { return false };
    // Both are printed among the first fields, and this runs for each list of a top-level object.
    fields.iter().take(32).any(|field| ["kind", "offset_id"].contains(&&*field.name))
}

/// As in Compose files, a top-level name that starts with `x-` is a place for YAML anchors.
fn is_ignored(name: &str) -> bool {
    IGNORED.contains(&name) || name.starts_with("x-")
}

pub(super) fn too_deep(line: usize) -> Error {
    Error::new(
        line,
        coded!(
            "nesting-too-deep",
            "lists and objects are nested more than {max} deep; write such a body as a string",
            max = DEPTH_MAX
        ),
    )
}
