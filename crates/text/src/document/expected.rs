//! Descriptions of values that several errors share, as in "`queues` is a list; expected a whole number".

use std::fmt::Display;

use crate::coded::Param;
use crate::{CodedText, coded};

pub fn boolean() -> CodedText {
    coded!("value-boolean", "true or false")
}

pub fn list() -> CodedText {
    coded!("value-list", "a list")
}

pub fn number() -> CodedText {
    coded!("value-number", "a number")
}

pub fn object() -> CodedText {
    coded!("value-object", "an object")
}

pub fn whole_number() -> CodedText {
    coded!("value-whole-number", "an integer")
}

pub fn whole_number_from(min: u64) -> CodedText {
    coded!("value-whole-number-from", "an integer, {min} or more", min)
}

pub fn whole_number_between<T: Param + Display>(min: T, max: T) -> CodedText {
    coded!("value-whole-number-between", "an integer from {min} to {max}", min, max)
}

/// A value or a name that reads the same in every language.
pub fn literal(text: &str) -> CodedText {
    coded!("value-literal", "{text}", text)
}
