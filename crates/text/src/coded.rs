//! [`CodedText`]: an English sentence with a stable code and named values, so that programs and translations need not parse it.
//!
//! Write one with [`coded!`](crate::coded!). A code has one template in the whole tree, and a released code keeps its meaning
//! and its parameters; the English may change. `docs/reference/error-codes.md` is generated from the uses of the macro.

use std::borrow::Cow;
use std::net::{IpAddr, SocketAddr};
use std::{fmt, io};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// Creates a [`CodedText`] from a code, a template and the template's values.
///
/// `coded!("topic-not-found", "topic \"{topic}\" does not exist{suggestion}", topic, suggestion = suggestion(topic, names))`
///
/// Every value must be listed: the template captures nothing, and takes no format options.
#[macro_export]
macro_rules! coded {
    ($code:literal, $template:literal $(, $name:ident $(= $value:expr)?)* $(,)?) => {
        match ($($crate::coded!(@value $name $($value)?),)*) {
            ($($name,)*) => $crate::CodedText::new(
                $code,
                &[$((stringify!($name), $name as &dyn $crate::coded::Param)),*],
                format_args!(concat!($template) $(, $name = $name)*),
            ),
        }
    };
    (@value $name:ident) => { &&$name };
    (@value $name:ident $value:expr) => { &&$value };
}

/// A sentence, or a part of one. The default is the empty text, for a clause that is left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(inline))]
#[serde(transparent)]
pub struct CodedText(Box<Parts>);

/// A sentence with a stable code.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "CodedText"))]
struct Parts {
    /// Identifies the sentence; stable across releases.
    code: Cow<'static, str>,
    /// The values in the sentence. A nested sentence has `code`, `params` and `detail`; null is an omitted clause.
    params: Map<String, Value>,
    /// The sentence in English; the wording may change.
    detail: String,
}

impl CodedText {
    #[doc(hidden)] // for the macro
    pub fn new(code: &'static str, params: &[(&str, &dyn Param)], detail: fmt::Arguments<'_>) -> Self {
        let params = params.iter().map(|(name, value)| ((*name).to_owned(), value.to_json())).collect();
        Self(Box::new(Parts { code: code.into(), params, detail: detail.to_string() }))
    }

    /// Wraps the error of a library, the operating system or another process. Common system errors get their own codes.
    pub fn of_error(error: impl fmt::Display) -> Self {
        let message = error.to_string();
        let os_error = || {
            let (_, number) = message.strip_suffix(')')?.rsplit_once("(os error ")?;
            let cause = io::Error::from_raw_os_error(number.parse().ok()?);
            let context = message.strip_suffix(&cause.to_string())?;
            let message = &message[context.len()..];
            match cause.kind() {
                io::ErrorKind::ConnectionRefused => {
                    Some(coded!("connection-refused", "{context}{message}", context, message))
                }
                io::ErrorKind::StorageFull => {
                    Some(coded!("storage-full", "{context}{message}", context, message))
                }
                _ => None,
            }
        };
        os_error().unwrap_or_else(|| coded!("external-error", "{message}", message))
    }

    /// Prefixes the text with the line of a document, counted from one.
    #[must_use]
    pub fn at_line(self, line: usize) -> Self {
        coded!("error-at-line", "line {line}: {cause}", line, cause = self)
    }

    /// Cuts the English text and each value to `bytes_max` bytes and an ellipsis.
    #[must_use]
    pub fn truncated(mut self, bytes_max: usize) -> Self {
        truncate(&mut self.0.detail, bytes_max);
        self.with_truncated_params(bytes_max)
    }

    /// Cuts only the values.
    #[must_use]
    pub fn with_truncated_params(mut self, bytes_max: usize) -> Self {
        fn truncate_value(value: &mut Value, bytes_max: usize) {
            match value {
                Value::String(text) => truncate(text, bytes_max),
                Value::Object(members) => {
                    members.values_mut().for_each(|value| truncate_value(value, bytes_max));
                }
                _ => {}
            }
        }
        self.0.params.values_mut().for_each(|value| truncate_value(value, bytes_max));
        self
    }

    /// Returns the code, such as `topic-not-found`.
    pub fn code(&self) -> &str {
        &self.0.code
    }

    /// Returns the values by their names in the template.
    pub fn params(&self) -> &Map<String, Value> {
        &self.0.params
    }

    /// Returns the English text.
    pub fn as_str(&self) -> &str {
        &self.0.detail
    }
}

/// Cuts a longer text to `bytes_max` bytes and an ellipsis.
pub fn truncate(text: &mut String, bytes_max: usize) {
    if text.len() > bytes_max {
        *text = format!("{}…", &text[..text.floor_char_boundary(bytes_max)]);
    }
}

impl fmt::Display for CodedText {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.as_str())
    }
}

impl std::error::Error for CodedText {}

impl From<CodedText> for String {
    fn from(text: CodedText) -> Self {
        text.0.detail
    }
}

/// A value in a template. Convert other types with `to_string`.
pub trait Param {
    /// Returns the value as it appears in `params`.
    fn to_json(&self) -> Value;
}

macro_rules! plain_params {
    ($($type:ty),*) => {$(
        impl Param for $type {
            fn to_json(&self) -> Value {
                serde_json::json!(self)
            }
        }
    )*};
}

plain_params!(
    str,
    String,
    Cow<'_, str>,
    char,
    i16,
    i32,
    i64,
    u8,
    u16,
    u32,
    u64,
    usize,
    f64,
    IpAddr,
    SocketAddr
);

impl<T: Param + ?Sized> Param for &T {
    fn to_json(&self) -> Value {
        T::to_json(self)
    }
}

impl Param for CodedText {
    fn to_json(&self) -> Value {
        if self.code().is_empty() { Value::Null } else { serde_json::json!(self) }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn truncation_reaches_nested_values() {
        let text = CodedText::of_error("é".repeat(5_000)).at_line(1).truncated(101);
        assert!(json!(text).to_string().len() < 500 && text.as_str().ends_with("é…"), "{text:?}");
    }

    #[test]
    #[cfg(unix)]
    fn system_errors_have_codes_and_keep_their_text() {
        let message = format!("cannot write a: {}", io::Error::from_raw_os_error(28));
        let text = CodedText::of_error(&message);
        assert_eq!((text.code(), text.as_str()), ("storage-full", &*message));
        assert_eq!(CodedText::of_error("odd (os error 28)").code(), "external-error");
    }

    #[test]
    fn values_keep_their_types_and_sentences_nest() {
        let (topic, left_out) = ("{orders}".to_owned(), CodedText::default());
        let cause = coded!("example-full", "the disk is full");
        let text = coded!(
            "example",
            "{topic} has {count}: {cause}{left_out}",
            topic,
            count = 1 + 2,
            cause,
            left_out
        );
        let cause = json!({"code": "example-full", "params": {}, "detail": "the disk is full"});
        assert_eq!(
            json!(text),
            json!({
                "code": "example",
                "params": {"topic": topic, "count": 3, "cause": cause, "left_out": null},
                "detail": "{orders} has 3: the disk is full",
            })
        );
    }
}
