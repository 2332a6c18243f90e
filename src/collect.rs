//! Collects into a `BTreeMap` or `BTreeSet` with less code to compile than `collect`.
//!
//! `collect` sorts first, so it instantiates a whole sort for every element type: about a twentieth of this crate's code.

use std::collections::{BTreeMap, BTreeSet};

/// A `BTreeMap` or a `BTreeSet`.
pub(crate) trait Tree<T>: Default {
    fn add(&mut self, item: T);
}

impl<K: Ord, V> Tree<(K, V)> for BTreeMap<K, V> {
    fn add(&mut self, (key, value): (K, V)) {
        self.insert(key, value);
    }
}

impl<T: Ord> Tree<T> for BTreeSet<T> {
    fn add(&mut self, item: T) {
        self.insert(item);
    }
}

pub(crate) trait CollectTree: Iterator + Sized {
    /// Inserts the items one by one. As with `collect`, a key gets its last value.
    fn collect_tree<C: Tree<Self::Item>>(self) -> C {
        let mut tree = C::default();
        for item in self {
            tree.add(item);
        }
        tree
    }
}

impl<I: Iterator> CollectTree for I {}
