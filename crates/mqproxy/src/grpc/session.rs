//! [`Session`]: what each master knows of a client with a telemetry stream: its settings and its lite topics.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::timeout;

use super::call::{Call, Failure};
use super::protobuf;
use crate::PATIENCE;

/// Fields of `SyncLiteSubscriptionRequest`, and its actions.
const ACTION: u64 = 1;
const LITE_TOPICS: u64 = 4;
const PARTIAL_ADD: u64 = 0;
const PARTIAL_REMOVE: u64 = 1;
const COMPLETE_ADD: u64 = 2;
/// Most lite topics that are remembered for one client; a broker's default limit for all its clients.
const LITE_TOPICS_MAX: usize = 100_000;

/// The state of a client's telemetry stream to one master.
#[derive(Clone)]
pub(super) enum Attachment {
    /// The master has not yet responded to the settings.
    Waiting,
    /// The master has responded with this command to the settings of this number.
    Attached(u64, Bytes),
    Down(Failure),
    Rejected(Failure),
}

#[derive(Default)]
struct Lite {
    /// A full sync without its lite topics; `None` until the client has made one, because the set is unknown until then.
    template: Option<Call>,
    topics: BTreeSet<Vec<u8>>,
    /// The brokers that have exactly these.
    in_sync: BTreeSet<String>,
}

#[derive(Default)]
pub(super) struct Session {
    /// By broker name.
    pub(super) attachments: watch::Sender<BTreeMap<String, Attachment>>,
    /// Held during a sync, so that a restored set does not overwrite a newer one.
    pub(super) syncing: tokio::sync::Mutex<()>,
    lite: Mutex<Lite>,
    receives: AtomicUsize,
}

impl Session {
    pub(super) fn set(&self, broker: &str, attachment: Attachment) {
        if !matches!(attachment, Attachment::Attached(..)) {
            self.lite.lock().in_sync.remove(broker);
        }
        self.attachments.send_modify(|all| {
            all.insert(broker.to_owned(), attachment);
        });
    }

    pub(super) fn is_attached(&self, broker: &str) -> bool {
        matches!(self.attachments.borrow().get(broker), Some(Attachment::Attached(..)))
    }

    /// Waits until a broker has the client's settings.
    pub(super) async fn until_attached(&self, broker: &str) -> Result<(), Failure> {
        let mut attachments = self.attachments.subscribe();
        let settled = async {
            let is_settled =
                |it: &Attachment| matches!(it, Attachment::Attached(..) | Attachment::Rejected(_));
            let _ = attachments.wait_for(|all| all.get(broker).is_some_and(is_settled)).await;
        };
        let _ = timeout(PATIENCE, settled).await;
        let failure = match self.attachments.borrow().get(broker) {
            Some(Attachment::Attached(..)) => return Ok(()),
            Some(Attachment::Down(failure) | Attachment::Rejected(failure)) => failure.clone(),
            _ => Failure::unavailable(format!(
                "broker \"{broker}\" has not yet accepted the client's settings"
            )),
        };
        Err(Failure { is_unsent: true, ..failure })
    }

    /// Puts the broker for this client's next receive first.
    pub(super) fn rotate(&self, brokers: &mut [String]) {
        brokers.sort_unstable();
        brokers.rotate_left(self.receives.fetch_add(1, Ordering::Relaxed) % brokers.len().max(1));
    }

    /// Applies a SyncLiteSubscription call that these brokers have accepted.
    pub(super) fn record_sync(&self, call: &Call, accepted: &[&str]) {
        let request = call.message();
        let names = protobuf::all(request, LITE_TOPICS).map(<[u8]>::to_vec);
        let mut lite = self.lite.lock();
        lite.in_sync.retain(|broker| accepted.contains(&broker.as_str()));
        match protobuf::number(request, &[ACTION]) {
            PARTIAL_ADD => lite.topics.extend(names),
            PARTIAL_REMOVE => {
                for name in names {
                    lite.topics.remove(&name);
                }
            }
            COMPLETE_ADD => {
                *lite = Lite {
                    template: Some(call.with_message(&protobuf::without(request, LITE_TOPICS))),
                    topics: names.collect(),
                    in_sync: accepted.iter().map(|broker| (*broker).to_owned()).collect(),
                };
            }
            _ => *lite = Lite::default(),
        }
        if lite.topics.len() > LITE_TOPICS_MAX {
            *lite = Lite::default();
        }
    }

    /// Forgets a lite topic that another client has taken over.
    pub(super) fn evicted(&self, lite_topic: &[u8]) {
        self.lite.lock().topics.remove(lite_topic);
    }

    pub(super) fn lacks_lite_topics(&self, broker: &str) -> bool {
        let lite = self.lite.lock();
        lite.template.is_some() && !lite.in_sync.contains(broker)
    }

    pub(super) fn lite_topics_restored(&self, broker: &str) {
        self.lite.lock().in_sync.insert(broker.to_owned());
    }

    /// Returns the call that gives a broker all of the client's lite topics.
    pub(super) fn complete_sync(&self) -> Option<Call> {
        let lite = self.lite.lock();
        let template = lite.template.as_ref()?;
        let mut request = template.message().to_vec();
        for name in &lite.topics {
            protobuf::put(&mut request, LITE_TOPICS, name);
        }
        Some(template.with_message(&request))
    }
}

/// The sessions of lite consumers by client ID. A client's calls may use other connections than its telemetry stream.
#[derive(Default)]
pub(super) struct Sessions(Mutex<HashMap<String, Arc<Session>>>);

impl Sessions {
    pub(super) fn of_lite_client(&self, client_id: &str) -> Option<Arc<Session>> {
        self.0.lock().get(client_id).cloned()
    }

    pub(super) fn insert(&self, client_id: &str, session: &Arc<Session>) {
        self.0.lock().insert(client_id.to_owned(), session.clone());
    }

    pub(super) fn remove(&self, client_id: &str, session: &Arc<Session>) {
        let mut sessions = self.0.lock();
        if sessions.get(client_id).is_some_and(|known| Arc::ptr_eq(known, session)) {
            sessions.remove(client_id);
        }
    }
}
