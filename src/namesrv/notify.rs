//! Notifies the brokers of a group when its lowest broker id changes (`notifyMinBrokerIdChanged`).
//!
//! Each broker gets a oneway request at its registered address, on a new connection: brokers serve requests at their
//! port, not on the connection on which they register. Mirrors `RouteInfoManager.notifyMinBrokerIdChanged`. A broker
//! that cannot be reached is skipped; it finds the change when it next asks for its group.

use bytestring::ByteString;

use crate::clock::Clock;
use crate::header;
use crate::lifecycle::Lifecycle;
use crate::remoting::client::{Client, ClientOptions};
use crate::wire::code::request;
use crate::wire::command::Request;

use super::route_table::MinBrokerChange;

header! {
    /// NOTIFY_MIN_BROKER_ID_CHANGE (905).
    NotifyMinBrokerIdChangeRequestHeader {
        "minBrokerId" => min_broker_id: Option<i64>,
        "brokerName" => broker_name: Option<ByteString>,
        "minBrokerAddr" => min_broker_addr: Option<ByteString>,
        "offlineBrokerAddr" => offline_broker_addr: Option<ByteString>,
        "haBrokerAddr" => ha_broker_addr: Option<ByteString>,
    }
}

/// Sends the notifications, each in a task of its own.
pub(super) fn min_broker_id_changed(
    change: MinBrokerChange,
    options: &ClientOptions,
    clock: &Clock,
    life: &Lifecycle,
) {
    let header = NotifyMinBrokerIdChangeRequestHeader {
        min_broker_id: Some(change.min_broker_id),
        broker_name: Some(change.broker_name.into()),
        min_broker_addr: Some(change.min_broker_addr.into()),
        offline_broker_addr: change.offline_broker_addr.map(Into::into),
        ha_broker_addr: change.ha_broker_addr.map(Into::into),
    };
    for addr in change.notify {
        let request = Request::new(request::NOTIFY_MIN_BROKER_ID_CHANGE, &header);
        let (options, clock, own) = (options.clone(), clock.clone(), life.clone());
        life.spawn_until_cancelled("notify min broker id", async move {
            match Client::connect_with(&addr, &options, &clock, &own).await {
                Ok(client) => {
                    client.oneway(request);
                }
                Err(cause) => {
                    tracing::warn!(addr, %cause, "cannot notify a broker of its group's minimum broker ID");
                }
            }
        });
    }
}
