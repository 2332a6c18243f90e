//! The server and its brokers as lessons and exercises see them.

use std::fs::{self, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::Context as _;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::future::LocalBoxFuture;
use futures_util::stream::{self, LocalBoxStream};
use rmq_lite_lessons::host::{
    Addresses, ClientRequest, Event, EventKind, EventReader, Host, HostedBroker, Step,
};

use crate::broker::Broker;
use crate::broker::event::{self, Names, What};
use crate::broker::message::timeline;
use crate::broker::requests::Recorded;
use crate::cli::exit_code;
use crate::cli::start::Running;
use crate::config::Settings;
use crate::faults::Faults;
use crate::os::{FileExt as _, Signals};
use crate::store::PhysicalOffset;
use crate::store::offline::{self, IndexReader};
use crate::web::Which;
use crate::wire::body::heartbeat::SubscriptionData;

/// The server of a lesson or an exercise.
pub(super) struct DemoServer {
    pub(super) running: Running,
    addresses: Addresses,
    store_root: PathBuf,
    index_slots: u32,
}

impl DemoServer {
    /// Starts a server, or prints why that fails.
    pub(super) async fn start(settings: &Settings, signals: &mut Signals) -> Result<Self, ExitCode> {
        let (running, keys) = (Running::start(settings).await?, &settings.broker);
        match addresses(&running, &keys.broker_name) {
            Ok(addresses) => {
                let (store_root, index_slots) = (keys.store_root().to_owned(), keys.max_hash_slot_num as u32);
                Ok(Self { running, addresses, store_root, index_slots })
            }
            Err(cause) => {
                running.stop(signals).await;
                Err(exit_code(Err(cause)))
            }
        }
    }
}

fn addresses(running: &Running, broker_name: &str) -> anyhow::Result<Addresses> {
    let endpoints = running.endpoints().clone();
    Ok(Addresses {
        name: endpoints.name,
        namesrv: endpoints.namesrv.context("the server has no NameServer")?,
        web: endpoints.web.context("the server has no console")?,
        grpc: endpoints.grpc.unwrap_or_default(),
        broker: endpoints.broker.context("the server has no broker")?,
        broker_name: broker_name.to_owned(),
        slave: endpoints.slave,
        members: endpoints.members,
    })
}

impl DemoServer {
    /// `--explain` shows the bytes of an index slot, also after a kill.
    fn link_indexes(&self) {
        for broker in self.running.server.running_brokers()() {
            if let Err(error) = broker.store().link_index() {
                tracing::warn!(%error, "cannot link index entries");
            }
        }
    }
}

impl Host for DemoServer {
    fn addresses(&self) -> &Addresses {
        &self.addresses
    }

    fn faults(&self) -> &Faults {
        self.running.server.faults()
    }

    fn brokers(&self) -> Vec<Arc<dyn HostedBroker>> {
        self.running.server.running_brokers()().into_iter().map(|broker| broker as _).collect()
    }

    fn master(&self) -> anyhow::Result<Arc<dyn HostedBroker>> {
        Ok(self.running.server.broker().context("the master is not running")?)
    }

    fn kill_master(&self) -> LocalBoxFuture<'_, ()> {
        self.link_indexes();
        Box::pin(self.running.server.kill(Which::Master))
    }

    fn kill_member(&self, number: usize) -> LocalBoxFuture<'_, ()> {
        self.link_indexes();
        Box::pin(self.running.server.kill(Which::Member(number)))
    }

    fn store_root(&self) -> &Path {
        &self.store_root
    }

    fn index_slots(&self) -> u32 {
        self.index_slots
    }

    fn index_entry(&self, store_root: &Path, key_hash: i32, physical_offset: i64) -> Option<(PathBuf, u64)> {
        self.link_indexes();
        let path = offline::list_index(&store_root.join("index")).ok()?.0.pop()?;
        let mut position = None;
        let read = IndexReader::open(&path, (self.index_slots, 0)).ok()??.for_each(|entry| {
            if (entry.key_hash, entry.physical_offset.0) == (key_hash, physical_offset) {
                position = Some(entry.position);
            }
            Ok(())
        });
        Some((path, read.ok().and(position)?))
    }
}

#[doc(hidden)]
impl HostedBroker for Broker {
    fn follow_events(&self) -> EventReader {
        let mut subscription = self.subscribe();
        Box::new(move || {
            let events = std::iter::from_fn(|| subscription.read()).flat_map(|batch| batch.events);
            events.filter_map(|(event, names)| lesson_event(&event, &names)).collect()
        })
    }

    fn past_events(&self) -> Vec<Event> {
        self.recent_events().all().filter_map(|(event, names)| lesson_event(event, names)).collect()
    }

    fn follow_requests(&self) -> LocalBoxStream<'static, ClientRequest> {
        let requests = stream::unfold(self.listen_to_requests(), async |mut listener| {
            loop {
                if let Ok(Recorded::Request(request)) = listener.next().await?.as_deref() {
                    let request = ClientRequest {
                        client: request.client.clone(),
                        name: request.request.clone(),
                        fields: request.fields.clone(),
                        body: STANDARD.decode(&request.body).unwrap_or_default(),
                    };
                    return Some((request, listener));
                }
            }
        });
        // Callers keep polling after the broker has stopped.
        Box::pin(requests.fuse())
    }

    fn timelines(&self, topic: &str, key: &str) -> Vec<Vec<Step>> {
        let step = |step: timeline::Step| Step {
            kind: step.what,
            delay_ms: step.due_ms.map(|due_ms| due_ms - step.at_ms),
            group: step.group,
        };
        let timelines = self.timeline(Some(topic), key).into_iter();
        timelines.map(|timeline| timeline.steps.into_iter().map(step).collect()).collect()
    }

    fn subscription(&self, group: &str, topic: &str) -> Option<SubscriptionData> {
        self.online_subscription(group, topic)
    }

    fn snapshot_records(&self) -> Vec<Bytes> {
        self.take_snapshot().records
    }

    fn record_from(&self, physical_offset: i64) -> Option<Bytes> {
        self.store().first_record(PhysicalOffset(physical_offset), self.store().max_physical_offset())
    }

    fn is_dispatched_master(&self) -> bool {
        !self.is_slave() && self.store().has_dispatched()
    }

    fn wake_pulls(&self, topic: &str) {
        self.wake_held_pulls(topic);
    }

    fn store_root(&self) -> PathBuf {
        self.store().options().root.clone()
    }

    fn flush(&self) -> anyhow::Result<()> {
        Ok(self.store().flush_all()?)
    }

    fn prepare_power_cut(&self) -> Box<dyn FnOnce() -> anyhow::Result<()>> {
        let store = self.store().clone();
        let (files, flushed) = (store.options(), store.flushed_offset().0);
        Box::new(move || {
            let lost = vec![0; (store.max_physical_offset().0 - flushed) as usize];
            drop(store);
            let logs = offline::list(&files.commit_log_dir)?.files;
            let log = logs.first().context("commit log not found")?;
            OpenOptions::new().write(true).open(&log.path)?.write_all_at(&lost, flushed as u64)?;
            // The orderly stop has written a checkpoint and removed the abort file.
            fs::remove_file(&files.checkpoint_file)?;
            Ok(fs::write(&files.abort_file, "0 before-the-power-cut")?)
        })
    }
}

/// Converts an event; `None` if lessons do not use its kind.
fn lesson_event(event: &event::Event, names: &Names) -> Option<Event> {
    let kind = match event.what {
        What::Delivered => EventKind::Delivered { end: event.to, messages: event.messages },
        What::Committed => EventKind::Committed,
        What::Acknowledged => EventKind::Acknowledged,
        What::Failed { .. } => EventKind::Failed,
        What::Decided { commit, asked } => EventKind::Decided { commit, checked: asked },
        What::Member { joined: false, producer: false } => EventKind::ConsumerLeft,
        What::Member { .. } | What::Stopping => return None,
    };
    let (group, topic) = (names.group.to_string(), names.topic.to_string());
    Some(Event { kind, client: names.client, group, topic, queue_id: event.queue_id, offset: event.from })
}
