//! Spares a slave the tables that have not changed since its last copy, like HTTP's `If-None-Match`.
//!
//! The slave names the version that it has. The master responds with its own, and omits the body if they are equal. A
//! version holds for one connection. Apache ignores the field and always sends the table.

use crate::wire::DecodeError;
use crate::wire::body::data_version::DataVersion;
use crate::wire::command::{Command, Reply, Request};
use crate::wire::fields::{ByteString, FieldList, FieldValue as _, Fields, Header, NoHeader};

const FIELD: &str = "rmqLiteVersion";
/// Asks for the table and its version.
const NONE: &str = "none";

/// The header of a request for a table, with the version that the sender has.
pub(super) struct Conditional<H> {
    pub(super) inner: H,
    known: Option<ByteString>,
}

impl<H: Header> Header for Conditional<H> {
    fn decode(fields: &Fields) -> Result<Self, DecodeError> {
        Ok(Self { inner: H::decode(fields)?, known: fields.get(FIELD).map(Into::into) })
    }

    fn encode(&self, out: &mut FieldList) {
        self.inner.encode(out);
        self.known.write(FIELD, out);
    }
}

impl<H> Conditional<H> {
    /// Responds with `table`, which has at least the changes up to `version`, unless the sender has them.
    pub(super) fn reply(&self, version: &str, table: impl FnOnce() -> Reply) -> Reply {
        match self.known.as_deref() {
            None => table(),
            Some(known) if known == version => Reply::success().field(FIELD, version),
            Some(_) => table().field(FIELD, version),
        }
    }
}

pub(super) fn text(version: DataVersion) -> String {
    format!("{}-{}", version.timestamp, version.counter)
}

/// The version of one table that a slave has copied.
#[derive(Default)]
pub(super) struct Known(Option<ByteString>);

impl Known {
    pub(super) fn of(response: &Command) -> Self {
        Self(response.fields.get(FIELD).map(Into::into))
    }

    pub(super) fn request(&self, code: i32) -> Request {
        let known = Some(self.0.clone().unwrap_or_else(|| NONE.into()));
        Request::new(code, &Conditional { inner: NoHeader, known })
    }

    pub(super) fn is_current(&self, response: &Command) -> bool {
        self.0.is_some() && self.0.as_deref() == response.fields.get(FIELD)
    }
}

/// What a slave has copied over one connection.
#[derive(Default)]
pub(super) struct KnownTables {
    pub(super) topics: Known,
    pub(super) groups: Known,
    /// With the version that the slave's own offsets had. After a commit here, both tables must be compared again.
    pub(super) offsets: Option<(Known, u64)>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::tests::kit::Kit;
    use crate::store::QueueOffset;
    use crate::wire::code::request;

    #[tokio::test]
    async fn a_table_is_sent_again_only_after_a_change() {
        let kit = Kit::start(&[]).await;
        let (broker, mut client) = (&kit.broker, kit.client().await);
        let changes: [(i32, &dyn Fn() -> bool); 3] = [
            (request::GET_ALL_TOPIC_CONFIG, &|| broker.topics.create_in_send("TBW102", "T", 1).is_some()),
            (request::GET_ALL_SUBSCRIPTIONGROUP_CONFIG, &|| broker.groups.get_or_create("g", true).is_some()),
            (request::GET_ALL_CONSUMER_OFFSET, &|| broker.offsets.commit("g", "T", 0, QueueOffset(1))),
        ];
        for (code, change) in changes {
            let first = client.call(code, &[(FIELD, NONE)], "").await;
            let (known, fields) = (Known::of(&first), [(FIELD, first.fields.get(FIELD).unwrap())]);
            let same = client.call(code, &fields, "").await;
            assert!(known.is_current(&same) && same.body.is_empty(), "{code}");
            assert!(change());
            let (changed, plain) = (client.call(code, &fields, "").await, client.call(code, &[], "").await);
            assert!(!known.is_current(&changed) && changed.body != first.body, "{code}");
            assert_eq!((plain.fields.get(FIELD), &plain.body), (None, &changed.body));
            assert!(!Known::of(&plain).is_current(&plain), "as from Apache");
        }
    }
}
