//! [`CodedText`]: an English sentence with a stable code and named values, so that programs and translations need not parse it.
//!
//! Write one with [`coded!`](crate::coded!). A code has one template in the whole tree, and a released code keeps its meaning
//! and its parameters; the English may change. `docs/reference/error-codes.md` is generated from the uses of the macro.

use std::borrow::Cow;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// Creates a [`CodedText`] from a code, a template and the template's values.
///
/// `coded!("topic-not-found", "there is no topic {topic}{suggestion}", topic, suggestion = suggestion(topic, names))`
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
    /// The values in the sentence. One that is a sentence itself has `code`, `params` and `detail`; null is an empty one.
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

// TRANSITION: remove both when every sentence has a code.
impl From<String> for CodedText {
    fn from(detail: String) -> Self {
        Self(Box::new(Parts { code: "uncoded".into(), params: Map::new(), detail }))
    }
}

impl From<&str> for CodedText {
    fn from(detail: &str) -> Self {
        detail.to_owned().into()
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

plain_params!(str, String, Cow<'_, str>, char, i16, i32, i64, u8, u16, u32, u64, usize, f64);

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
