//! Tables of a body with a limited number of entries: a short entry takes a hundred times its text's length in memory.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;

use serde::de::{Deserialize, Deserializer, Error, MapAccess, Visitor};

/// Reads a table; stops with an error as soon as it has more than `MAX` entries.
pub(super) fn table<'de, const MAX: usize, K, V, D>(from: D) -> Result<BTreeMap<K, V>, D::Error>
where
    K: Deserialize<'de> + Ord,
    V: Deserialize<'de>,
    D: Deserializer<'de>,
{
    from.deserialize_map(Table::<MAX, K, V>(PhantomData))
}

struct Table<const MAX: usize, K, V>(PhantomData<(K, V)>);

impl<'de, const MAX: usize, K: Deserialize<'de> + Ord, V: Deserialize<'de>> Visitor<'de>
    for Table<MAX, K, V>
{
    type Value = BTreeMap<K, V>;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "a map of at most {MAX} entries")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Self::Value, A::Error> {
        let mut table = BTreeMap::new();
        while let Some((key, value)) = entries.next_entry()? {
            table.insert(key, value);
            if table.len() > MAX {
                return Err(A::Error::custom(format!("there are more than {MAX} entries")));
            }
        }
        Ok(table)
    }
}
