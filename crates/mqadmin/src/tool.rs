//! What every command of `mqadmin` works with: its flags by their letters, and the requests that several commands make.
//!
//! Takes the place of `DefaultMQAdminExt`.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::io::{IsTerminal as _, Write as _};
use std::path::Path;

use anyhow::{Context as _, ensure};
use clap::ArgMatches;
use serde::de::DeserializeOwned;

use super::flags::Flag;
use rmq_lite_client::denial::is_denial;
use rmq_lite_client::{Cluster, Refused};
use rmq_lite_protocol::properties;
use rmq_lite_protocol::wire::body::connection::ConsumerConnection;
use rmq_lite_protocol::wire::body::group::GroupList;
use rmq_lite_protocol::wire::body::route::{BrokerData, TopicRouteData};
use rmq_lite_protocol::wire::body::stats::ConsumeStats;
use rmq_lite_protocol::wire::code::request;
use rmq_lite_protocol::wire::command::Request;
use rmq_lite_protocol::wire::fastjson;
use rmq_lite_protocol::wire::fields::{Header, NoHeader};
use rmq_lite_protocol::wire::header::client::GetConsumerConnectionListRequestHeader;
use rmq_lite_protocol::wire::header::group::GetConsumeStatsRequestHeader;
use rmq_lite_protocol::wire::header::topic::QueryTopicConsumeByWhoRequestHeader;
use rmq_lite_terminal::print_line;
use rmq_lite_terminal::print_unescaped_line;
use rmq_lite_text::suggest::did_you_mean;

/// One run of a command.
pub(super) struct Tool {
    pub(super) cluster: Cluster,
    flags: &'static [Flag],
    words: ArgMatches,
}

impl Tool {
    pub(super) fn new(name_servers: &str, flags: &'static [Flag], words: ArgMatches) -> Self {
        Self { cluster: Cluster::behind(name_servers), flags, words }
    }

    fn id(&self, letter: char) -> &str {
        self.flags.iter().find(|flag| flag.letter == letter).expect("a command reads only its own flags").long
    }

    /// Returns the value of a flag, in the type of its kind.
    pub(super) fn given<T: Copy + Send + Sync + 'static>(&self, letter: char) -> Option<T> {
        self.words.get_one(self.id(letter)).copied()
    }

    /// Does the same, with 0 or `false` for a flag that is absent.
    pub(super) fn get<T: Copy + Default + Send + Sync + 'static>(&self, letter: char) -> T {
        self.given(letter).unwrap_or_default()
    }

    /// Returns a flag's value as it was typed.
    pub(super) fn given_text(&self, letter: char) -> Option<&str> {
        self.words.get_raw(self.id(letter))?.next()?.to_str().map(str::trim)
    }

    /// Does the same, with an empty text for a flag that is absent.
    pub(super) fn text(&self, letter: char) -> &str {
        self.given_text(letter).unwrap_or_default()
    }

    /// Reads the JSON array in the file of `-f`.
    pub(super) fn list_in_file<T: DeserializeOwned>(&self) -> anyhow::Result<Vec<T>> {
        let path = self.text('f');
        let text = std::fs::read(path).with_context(|| format!("cannot read {path}"))?;
        fastjson::from_slice(&text).with_context(|| format!("{path} is not a JSON array of configurations"))
    }

    /// Makes the request that sets the key of `-k` to the value of `-v`.
    pub(super) fn config_change(&self, code: i32) -> Request {
        Request::new(code, &NoHeader).with_body(properties::write([(self.text('k'), self.text('v'))]))
    }

    /// Returns the brokers of a cluster, or of all clusters.
    pub(super) async fn brokers(&self, cluster: Option<&str>) -> anyhow::Result<Vec<BrokerData>> {
        let known = self.cluster.brokers().await?;
        if let Some(name) = cluster {
            let near = did_you_mean(name, known.cluster_addr_table.keys().map(String::as_str));
            ensure!(known.cluster_addr_table.contains_key(name), "cluster \"{name}\" does not exist{near}");
        }
        let brokers = known.broker_addr_table.into_values();
        Ok(brokers.filter(|broker| cluster.is_none_or(|name| broker.cluster == name)).collect())
    }

    /// Returns the masters of the cluster of `-c`, else the broker of `-b`.
    pub(super) async fn masters(&self) -> anyhow::Result<Vec<String>> {
        let Some(cluster) = self.given_text('c') else { return Ok(vec![self.text('b').to_owned()]) };
        let brokers = self.brokers(Some(cluster)).await?;
        let masters: Vec<_> =
            brokers.into_iter().filter_map(|mut broker| broker.broker_addrs.remove(&0)).collect();
        ensure!(!masters.is_empty(), "no master of cluster \"{cluster}\" is running; start one first");
        Ok(masters)
    }

    /// Returns the broker of `-b`, else masters and slaves: of the cluster of `-c`, or of all.
    pub(super) async fn masters_and_slaves(&self) -> anyhow::Result<Vec<String>> {
        if let Some(address) = self.given_text('b') {
            return Ok(vec![address.to_owned()]);
        }
        let brokers = self.brokers(self.given_text('c')).await?;
        Ok(brokers.into_iter().flat_map(|broker| broker.broker_addrs.into_values()).collect())
    }

    /// Sends a request to the [masters](Self::masters), and prints a line for each that has done it.
    pub(super) async fn change(&self, asked: Request, done: impl Fn(&str) -> String) -> anyhow::Result<()> {
        for address in self.masters().await? {
            self.cluster.ask(&address, asked.clone()).await?;
            print_line(done(&address))?;
        }
        Ok(())
    }

    /// Returns the route of a topic that exists.
    pub(super) async fn route(&self, topic: &str) -> anyhow::Result<TopicRouteData> {
        // Asked for its route, rmq-lite would offer to make a topic whose name is only misspelt.
        self.cluster.topics_with(&[topic]).await?;
        self.listed_route(topic).await
    }

    /// Does the same for a topic from the NameServer's list.
    pub(super) async fn listed_route(&self, topic: &str) -> anyhow::Result<TopicRouteData> {
        self.cluster.route(topic).await?.with_context(|| format!("no broker has topic \"{topic}\""))
    }

    /// Returns the brokers of the cluster of `-c`, else those that have the topic of `-t`.
    pub(super) async fn brokers_of_topic(&self) -> anyhow::Result<Vec<BrokerData>> {
        match self.given_text('c') {
            None => Ok(self.route(self.text('t')).await?.broker_datas),
            cluster => self.brokers(cluster).await,
        }
    }

    /// Returns the answer of each broker.
    pub(super) async fn read_each<T: DeserializeOwned>(
        &self,
        brokers: &[BrokerData],
        code: i32,
        header: &impl Header,
    ) -> anyhow::Result<Vec<T>> {
        futures_util::future::try_join_all(
            addresses(brokers).map(|address| self.cluster.read(address, code, header)),
        )
        .await
    }

    /// Returns the answer of the first broker that does not refuse, else the last refusal.
    pub(super) async fn read_any<T: DeserializeOwned>(
        &self,
        brokers: &[BrokerData],
        code: i32,
        header: &impl Header,
    ) -> anyhow::Result<T> {
        let mut answer = Err(anyhow::anyhow!("no broker is registered"));
        for address in addresses(brokers) {
            answer = self.cluster.read(address, code, header).await;
            if answer.as_ref().err().is_none_or(is_denial) {
                break;
            }
        }
        answer
    }

    /// Returns the groups that read a topic.
    pub(super) async fn readers(
        &self,
        brokers: &[BrokerData],
        topic: &str,
    ) -> anyhow::Result<BTreeSet<String>> {
        let header = QueryTopicConsumeByWhoRequestHeader { topic: topic.into() };
        let lists: Vec<GroupList> =
            self.read_each(brokers, request::QUERY_TOPIC_CONSUME_BY_WHO, &header).await?;
        Ok(lists.into_iter().flat_map(|list| list.group_list).collect())
    }

    /// Returns how far a group is, in one topic or in all.
    pub(super) async fn progress(
        &self,
        brokers: &[BrokerData],
        group: &str,
        topic: Option<&str>,
    ) -> anyhow::Result<ConsumeStats> {
        let header = GetConsumeStatsRequestHeader {
            consumer_group: group.into(),
            topic: topic.map(Into::into),
            topic_list: None,
        };
        let parts: Vec<ConsumeStats> = self.read_each(brokers, request::GET_CONSUME_STATS, &header).await?;
        let consume_tps = parts.iter().map(|part| part.consume_tps).sum();
        Ok(ConsumeStats {
            consume_tps,
            offset_table: parts.into_iter().flat_map(|part| part.offset_table).collect(),
        })
    }

    /// Returns the members of a group; refused if it has none.
    pub(super) async fn members(
        &self,
        brokers: &[BrokerData],
        group: &str,
    ) -> anyhow::Result<ConsumerConnection> {
        let header = GetConsumerConnectionListRequestHeader { consumer_group: group.into() };
        self.read_any(brokers, request::GET_CONSUMER_CONNECTION_LIST, &header).await
    }
}

/// Returns one address of each broker: its master's, else that of a slave.
pub(super) fn addresses(brokers: &[BrokerData]) -> impl Iterator<Item = &String> {
    brokers.iter().filter_map(|broker| broker.broker_addrs.values().next())
}

/// Turns a refusal, by which servers say that they have no such thing, into `None`; denials and other errors stay.
pub(super) fn unless_refused<T>(answer: anyhow::Result<T>) -> anyhow::Result<Option<T>> {
    answer.map(Some).or_else(|cause| {
        if is_denial(&cause) { Err(cause) } else { cause.downcast::<Refused>().map(|_| None) }
    })
}

/// Returns how many messages a group has not consumed.
pub(super) fn lag(progress: &ConsumeStats) -> i64 {
    progress.offset_table.values().map(|queue| queue.broker_offset - queue.consumer_offset).sum()
}

/// Prints text that comes from a client: escaped at a terminal, and unchanged for a script, as Apache's tool does.
pub(super) fn print_foreign(line: &str) -> anyhow::Result<()> {
    if std::io::stdout().is_terminal() { print_line(line) } else { print_unescaped_line(line) }
}

/// Returns a client's text for one line of [`print_foreign`], so that it cannot begin another line at a terminal.
pub(super) fn foreign_line(text: &str) -> Cow<'_, str> {
    if std::io::stdout().is_terminal() { rmq_lite_text::escape::line(text) } else { text.into() }
}

/// Writes a file, and makes its directory.
pub(super) fn save(path: &Path, bytes: &[u8]) -> anyhow::Result<()> {
    let folder = path.parent().unwrap_or(path);
    let write = || {
        std::fs::create_dir_all(folder)?;
        // Renamed into place, so that a link of that name is not followed.
        let mut file = tempfile::NamedTempFile::new_in(folder)?;
        file.write_all(bytes)?;
        file.persist(path).map(drop).map_err(std::io::Error::from)
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}
