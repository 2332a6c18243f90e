//! Names of lite topics. A lite topic is the LMQ `%LMQ%$parent$name`. Mirrors `LiteUtil`.

const PREFIX: &str = "%LMQ%$";

/// Returns the name of a lite topic's LMQ. With an empty `name`, that is the prefix of all the parent's LMQs.
pub fn lmq_name(parent: &str, name: &str) -> String {
    [PREFIX, parent, "$", name].concat()
}

/// Returns the parent topic and the lite topic; `None` for any other topic or LMQ.
#[inline]
pub fn split_lmq_name(lmq: &str) -> Option<(&str, &str)> {
    lmq.strip_prefix(PREFIX)?.split_once('$')
}
