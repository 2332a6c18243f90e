//! The broker's cache of compiled filters. The table of SQL92 subscriptions that is kept in a file is in [`data`].

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;

pub use rmq_lite_protocol::filter::{Filter, FilterError, is_tag, sql, tag};

pub mod data;

/// Compiled expressions that are kept for requests that bring their own.
const CACHED_MAX: usize = 100;

/// Compiled SQL92 expressions by their text, so that a request that brings its own costs no compilation.
#[derive(Default)]
pub struct FilterCache {
    known: Mutex<HashMap<Box<str>, Arc<Filter>>>,
}

impl FilterCache {
    /// Compiles an expression, or finds it compiled.
    pub fn compile(&self, kind: &str, expression: &str) -> Result<Arc<Filter>, FilterError> {
        if is_tag(kind) {
            return Ok(Arc::new(Filter::compile(kind, expression)?));
        }
        let mut known = self.known.lock();
        if kind == "SQL92"
            && let Some(filter) = known.get(expression)
        {
            return Ok(filter.clone());
        }
        drop(known);
        let filter = Arc::new(Filter::compile(kind, expression)?);
        known = self.known.lock();
        if known.len() >= CACHED_MAX {
            known.clear();
        }
        known.insert(expression.into(), filter.clone());
        Ok(filter)
    }
}
