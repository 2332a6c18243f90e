//! A value with a summary that is computed again only after a change.

use std::cell::OnceCell;
use std::ops::{Deref, DerefMut};

/// Every mutable access discards the summary, so it cannot be outdated.
#[derive(Default)]
pub(super) struct Cached<T, S> {
    value: T,
    summary: OnceCell<S>,
}

impl<T, S> Cached<T, S> {
    pub(super) fn summary(&self, compute: fn(&T) -> S) -> &S {
        self.summary.get_or_init(|| compute(&self.value))
    }
}

impl<T, S> Deref for Cached<T, S> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T, S> DerefMut for Cached<T, S> {
    fn deref_mut(&mut self) -> &mut T {
        self.summary.take();
        &mut self.value
    }
}
