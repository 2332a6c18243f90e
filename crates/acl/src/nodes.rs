//! Reads the nodes of a document that holds passwords, with errors that never quote one.

use rmq_lite_text::document::{self, Content, Error, Fields, Node};
use rmq_lite_text::{CodedText, coded};

/// Parses the syntax of a file with secrets.
pub fn documents(bytes: &[u8]) -> Result<Vec<Node>, Error> {
    let text = document::decode(bytes)?.replace("\r\n", "\n").replace('\r', "\n");
    let mut documents = document::items(text.as_bytes(), &[]).map_err(without_source)?;
    documents.retain(|document| !document.is_null());
    Ok(documents)
}

/// Removes the quoted source line from a syntax error.
pub fn without_source(error: Error) -> Error {
    let text = error.text.to_string();
    let fix = match text.rsplit_once("`: ") {
        Some((_, fix)) if text.starts_with("invalid YAML at") => fix,
        _ if text.contains('`') => "check the quotes, commas and indentation",
        _ => &text,
    };
    Error::new(error.line, coded!("acl-syntax-error", "invalid YAML or JSON: {fix}", fix))
}

/// Like [`Node::fields`], for an object near which a password may be misplaced.
pub(crate) fn object<'a>(
    node: &'a Node,
    what: CodedText,
    known: &[&[&'static str]],
) -> Result<Fields<'a>, Error> {
    // `password:secret` without a space is read as one name.
    let is_word = |name: &str| name.chars().all(|c| c.is_ascii_alphabetic() || matches!(c, '_' | '-'));
    let line = match &node.content {
        Content::Object(fields) => fields.iter().find(|field| !is_word(&field.name)).map(|field| field.line),
        _ => Some(node.line),
    };
    let Some(line) = line else { return node.fields(what, known) };
    let names = known.iter().map(|names| names[0]).collect::<Vec<_>>().join("`, `");
    let text = coded!(
        "acl-fields-expected",
        "expected {object} with `name: value` fields, from `{names}`",
        object = what,
        names
    );
    Err(Error::new(line, text))
}

/// Returns the elements of a list; any other value counts as a list of one.
pub(crate) fn elements(node: &Node) -> &[Node] {
    if let Content::List(nodes) = &node.content { nodes } else { std::slice::from_ref(node) }
}
