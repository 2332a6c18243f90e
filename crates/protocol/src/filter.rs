//! Filter expressions: which messages a consumer wants.
//!
//! A subscription's expression is compiled once and then applied to each message: first to the tag code of its queue
//! entry, then, for SQL92, to its record. Mirrors `FilterAPI`, `FilterFactory` and `ExpressionMessageFilter`.

use self::sql::{SqlError, SqlExpression};
use self::tag::TagFilter;
use crate::wire::fields::shorten;
use crate::wire::message::MessageRecord;
use rmq_lite_text::{CodedText, coded};

pub mod sql;
pub mod tag;

/// A compiled subscription.
#[derive(Debug)]
pub enum Filter {
    /// By the hash of the tag.
    Tag(TagFilter),
    /// By an SQL92 expression over the properties.
    Sql(SqlExpression),
}

/// Why a subscription cannot be compiled.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FilterError {
    /// The text is no expression of its kind.
    #[error(transparent)]
    Sql(#[from] SqlError),
    /// No kind of expression has this name.
    #[error("{}", CodedText::from(self.clone()))]
    Kind(String),
}

impl From<FilterError> for CodedText {
    fn from(error: FilterError) -> Self {
        match error {
            FilterError::Sql(error) => error.into(),
            FilterError::Kind(kind) => {
                coded!("filter-type-unknown", "unknown filter type \"{kind}\"; use TAG or SQL92", kind)
            }
        }
    }
}

/// Says whether an `expressionType` means tags.
pub fn is_tag(kind: &str) -> bool {
    matches!(kind, "" | "TAG")
}

impl Filter {
    /// A filter that lets everything through.
    pub const ALL: Self = Self::Tag(TagFilter::All);

    /// Compiles an expression; `kind` is `TAG`, `SQL92`, or empty for `TAG`.
    pub fn compile(kind: &str, expression: &str) -> Result<Self, FilterError> {
        match kind {
            _ if is_tag(kind) => Ok(Self::Tag(TagFilter::parse(expression))),
            "SQL92" => Ok(Self::Sql(SqlExpression::compile(expression)?)),
            _ => Err(FilterError::Kind(shorten(kind).to_owned())),
        }
    }

    /// Says whether a message with this tag code may be wanted.
    #[inline]
    pub fn matches_code(&self, tags_code: i64) -> bool {
        match self {
            Self::Tag(filter) => filter.matches(tags_code),
            Self::Sql(_) => true,
        }
    }

    /// Returns the tag codes that alone can match; `None` when any may.
    pub fn codes(&self) -> Option<&[i64]> {
        match self {
            Self::Tag(TagFilter::AnyOf(codes)) => Some(codes),
            Self::Tag(TagFilter::All) | Self::Sql(_) => None,
        }
    }

    /// Says whether the record itself has to be looked at.
    #[inline]
    pub fn needs_record(&self) -> bool {
        matches!(self, Self::Sql(_))
    }

    /// Says whether the message of this record, whose tag code matches, is wanted.
    pub fn matches_record(&self, record: &[u8]) -> bool {
        match self {
            Self::Tag(_) => true,
            Self::Sql(expression) => {
                MessageRecord::decode(record).is_ok_and(|record| expression.matches(record.properties))
            }
        }
    }
}
