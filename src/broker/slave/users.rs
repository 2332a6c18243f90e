//! A slave's copy of its master's users and policies, from the responses to AUTH_LIST_USER (3005) and AUTH_LIST_ACL (3010).
//! Apache's slaves do not copy them.

use bytes::Bytes;
use rmq_lite_acl::wire::UserInfo;
use serde::de::DeserializeOwned;

use super::call;
use crate::broker::Broker;
use crate::lifecycle::blocking;
use crate::remoting::client::Client;
use crate::wire::code::request;
use crate::wire::command::Request;
use crate::wire::fastjson;
use crate::wire::fields::NoHeader;

/// What was copied over one connection.
#[derive(Default)]
pub(super) struct UserCopy {
    /// The user that signs the requests.
    caller: Option<String>,
    /// The last two bodies, and the version of the stored users that they led to.
    last: Option<(Bytes, Option<Bytes>, u64)>,
    has_seen_users: bool,
    warnings: Vec<String>,
}

impl UserCopy {
    pub(super) fn new(caller: Option<String>) -> Self {
        Self { caller, ..Self::default() }
    }

    /// Copies once. Fails only if the connection is lost.
    pub(super) async fn copy(&mut self, broker: &Broker, client: &Client) -> Result<(), String> {
        let acl = broker.acl();
        if broker.siblings().copy_to_slave() || !acl.settings().authenticates {
            return Ok(());
        }
        let version = acl.stored().1;
        let list = async |code| {
            Ok::<_, String>(call(client, Request::new(code, &NoHeader)).await?.map(|response| response.body))
        };
        let Some(users) = list(request::AUTH_LIST_USER).await? else { return Ok(()) };
        let policies = list(request::AUTH_LIST_ACL).await?;
        let listing = (users, policies, version);
        // A change that was made here meanwhile is probably on its way to the master.
        if self.last.as_ref() == Some(&listing) || acl.stored().1 != version {
            return Ok(());
        }
        let warnings =
            blocking(|| self.apply(broker, &listing.0, listing.1.as_ref())).unwrap_or_else(|cause| {
                vec![format!("cannot copy the master's users; keeping the previous copy: {cause}")]
            });
        for warning in warnings.iter().filter(|warning| !self.warnings.contains(warning)) {
            tracing::warn!("{warning}");
        }
        (self.last, self.warnings) = (Some((listing.0, listing.1, acl.stored().1)), warnings);
        Ok(())
    }

    fn apply(
        &mut self,
        broker: &Broker,
        users: &Bytes,
        policies: Option<&Bytes>,
    ) -> Result<Vec<String>, String> {
        let users: Vec<UserInfo> = parse(users)?;
        self.has_seen_users |= !users.is_empty();
        // A master without access control lists nobody.
        if !self.has_seen_users {
            return Ok(Vec::new());
        }
        let policies = policies.map(parse).transpose()?;
        let copied = broker.acl().listed_by_master(self.caller.as_deref(), users, policies)?;
        broker.acl().replace_stored(copied.stored);
        Ok(copied.warnings)
    }
}

/// An empty list has no body. The parser's message is left out, because it may quote a password.
fn parse<T: DeserializeOwned>(body: &Bytes) -> Result<Vec<T>, String> {
    if body.is_empty() {
        return Ok(Vec::new());
    }
    fastjson::from_slice(body).map_err(|_| "its response is not valid JSON of the expected form".to_owned())
}
