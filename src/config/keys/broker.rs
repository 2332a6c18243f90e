//! The broker's keys: one line per key of BrokerConfig, MessageStoreConfig, NettyServerConfig, NettyClientConfig
//! and AuthConfig of 5.3.3, with the left-overs of older and the additions of newer versions.
//!
//! A line under `fields` reads: Rust field, type, default of 5.3.3, default under fast timings, limit, Java key,
//! whether a running broker follows a change, effect, help. Keys under `internal` work, and only this crate sees
//! their fields. Keys under `named` work but have no field. Keys under `texts` never have an effect here: Java key,
//! type, default, reason. They are checked, kept and reported like the others.

use super::table::key_table;
use super::value::{BrokerRole, FlushDiskType, MessageRequestMode, MetricsExporterType};
use super::{Effect, Limit};

const WORKS: Effect = Effect::Works;

/// Marks a key that is only accepted and reported.
const fn idle(reason: &'static str) -> Effect {
    Effect::None(reason)
}

// Features that are not available, or that do not need these keys.
const RETRY_FILTER: &str = "retried messages are not filtered again; Apache also lets all of them through, because clients \
 subscribe to retry topics by tag";
const POP: &str = "POP checkpoints are kept in memory and in the revive log, and are revived when due";
const REPLICATION: &str = "only inSyncReplicas determines how many replicas a send waits for";
const PROXY: &str =
    "the gRPC endpoint serves clustering consumers; broadcasting consumers store their own offsets";
const ACCESS: &str = "users and policies are always in memory, and are stored in config/acl.json";

// Parts that work differently here and have nothing to set.
const RETRY_V1: &str = "POP retries are read from both the v1 and the v2 retry topic";
const DELAYS: &str = "delivery progress is saved within half a second";
const AT_ONCE: &str = "a broker registers and delivers due messages as soon as it starts";
const TIMERS: &str = "timers are kept in memory in order of delivery time, not in slots";
const RECALL: &str = "a broker without write permission always rejects recalls";
const NO_SLOTS: &str = "timers are kept in memory and delivered in order, so there are no slots to congest";
const DISK_GUARD: &str = "the disk guard uses free bytes: writes are rejected only below 256 MiB";
const UNLINK: &str = "a file is deleted immediately and stays readable until its readers finish";
const NOTHING_HANGS: &str = "deletion never hangs: a file is unlinked immediately, and its space is freed when the last reader \
 finishes or its idle connection is closed (serverChannelMaxIdleTimeSeconds)";
pub(super) const THREADS: &str = "all requests share one thread pool, sized by the number of processors";
pub(super) const QUEUES: &str = "there are no separate queues per request type";
pub(super) const NETTY: &str = "it tunes Netty, which rmq-lite does not use";
const MAPPING: &str = "mapping, warming and swapping of files are left to the operating system";
const LOCKS: &str = "it selects a lock implementation in Apache's Java store";
const STATS: &str = "statistics and logs have a fixed format";
const METRICS: &str = "metrics are always served at /metrics on the console port";
const BITMAP: &str = "consume queues use no bitmaps or extension files";
const COLD: &str = "cold data flow control is not supported";
const ROCKSDB: &str = "queues and configuration are stored in files, not in RocksDB";
const COMPACTION: &str = "compacted topics are stored in the commit log and have no files of their own";
const LITE_EVENTS: &str =
    "lite consumers are served directly from the backlog, without event lists or periodic scans";
const INDEX: &str = "only messageIndexEnable determines whether messages are indexed";
const RECALL_KEY: &str = "recalled timers are recognized in the formats of both 5.3 and 5.4";
const DELETE_RATE: &str = "lists of topics and groups are deleted without a rate limit";
const ENDED: &str = "commits and rollbacks are recorded immediately";
const OWN_BROKER: &str = "it tunes an implementation detail of Apache's broker";
const OWN_STORE: &str = "it tunes an implementation detail of Apache's store";

// Features that are not planned.
const CONTROLLER: &str = "controller mode is not supported";
const RAFT: &str =
    "a Raft group stores its messages in the normal commit log and always replicates them in batches";
const ACTING: &str = "a slave never acts as the master";
const CRC: &str = "message properties have no separate checksum";
const CONTAINER: &str = "broker containers are not supported";
const DISCOVERY: &str = "NameServer addresses come only from namesrvAddr";
const REGISTER: &str = "registrations are not split";
pub(super) const PLACES: &str = "no installation directory is used";
const OLDER: &str = "RocketMQ removed it before 5.3";

const PORT: Limit = Limit::Range(0, 65_535);
const POSITIVE: Limit = Limit::Range(1, i32::MAX as i64);
const POSITIVE_LONG: Limit = Limit::Range(1, i64::MAX);
const NATURAL: Limit = Limit::Range(0, i32::MAX as i64);
const NATURAL_LONG: Limit = Limit::Range(0, i64::MAX);
const RATIO: Limit = Limit::Range(0, 100);
const NOT_EMPTY: Limit = Limit::Rule("a non-empty string", |text| !text.is_empty());
const HOURS: Limit = Limit::Rule("hours from 00 to 23 separated by `;`", are_hours);
const DELAY_LEVELS: Limit =
    Limit::Rule("durations such as `5s 10m 2h 1d`, separated by spaces", are_delay_levels);
const NAME_SERVERS: Limit = Limit::Rule("\"127.0.0.1:9876;192.168.0.1:9876\"", |text| {
    text.is_empty() || name_servers(text).is_some()
});

/// Splits a list of NameServers; `None` when one of them is not `host:port`.
///
/// Mirrors the check in `BrokerStartup.buildBrokerController`; blanks around an address are dropped, and
/// commas are refused, because they are meant as separators.
pub(in crate::config) fn name_servers(list: &str) -> Option<Vec<String>> {
    let addresses = list.trim_end_matches(';').split(';').map(str::trim);
    let checked = addresses.map(|address| {
        let (host, port) = address.rsplit_once(':')?;
        let is_host = !host.is_empty() && !host.contains([',', ' ', '\t']);
        let legal = is_host && port.parse::<u16>().is_ok_and(|port| port > 0);
        legal.then(|| address.to_owned())
    });
    checked.collect()
}

fn are_hours(text: &str) -> bool {
    text.split(';').all(|hour| hour.trim().parse::<u8>().is_ok_and(|hour| hour < 24))
}

fn are_delay_levels(text: &str) -> bool {
    delay_levels_ms(text).is_some()
}

/// Reads the delays of a `messageDelayLevel` text in milliseconds; `None` when one is not a time.
///
/// Mirrors `ScheduleMessageService.parseDelayLevel`.
pub(in crate::config) fn delay_levels_ms(text: &str) -> Option<Vec<u64>> {
    let levels = text.split(' ').map(|level| {
        let unit = level.chars().last()?;
        let unit_ms = match unit {
            's' => 1_000,
            'm' => 60_000,
            'h' => 3_600_000,
            'd' => 86_400_000,
            _ => return None,
        };
        let number: u32 = level.strip_suffix(unit)?.parse().ok()?;
        (number > 0).then(|| u64::from(number) * unit_ms)
    });
    levels.collect()
}

key_table! {
    /// Every configuration key of a broker with its value.
    ///
    /// Fields are named as the Java keys, in Rust's spelling. Times are in milliseconds and sizes in bytes unless the
    /// field says otherwise.
    pub struct BrokerKeys |machine| {
        fields {
            // Identity and addresses.
            broker_cluster_name: String = "DefaultCluster".into(), limit NOT_EMPTY, "brokerClusterName", restart, WORKS, "cluster name in routes and cluster lists; also a topic if clusterTopicEnable is on";
            broker_name: String = "broker-a".into(), limit NOT_EMPTY, "brokerName", restart, WORKS, "name shared by a master and its slaves; `rmq-lite broker` defaults to the host name, as Apache does";
            broker_id: i64 = 0, limit Limit::Range(-1, i64::MAX), "brokerId", restart, WORKS, "0 for a master (forced by a master role); greater than 0 for a slave";
            broker_role: BrokerRole = BrokerRole::AsyncMaster, "brokerRole", restart, WORKS, "replication role; SYNC_MASTER responds to a send only after a slave has the message (see inSyncReplicas)";
            listen_port: i32 = 10911, limit PORT, "listenPort", restart, WORKS, "port for clients; the VIP channel uses this port minus 2; 0 picks a free port";
            bind_address: String = "0.0.0.0".into(), limit NOT_EMPTY, "bindAddress", restart, WORKS, "address to listen on; `rmq-lite start` defaults to 127.0.0.1";
            broker_ip1: Option<String> = None, limit NOT_EMPTY, "brokerIP1", live, WORKS, "address advertised to clients; if unset, each client gets the address that it used to reach the NameServer";
            broker_ip2: Option<String> = None, limit NOT_EMPTY, "brokerIP2", restart, WORKS, "address that slaves connect to";
            broker_permission: i32 = 6, limit Limit::Range(0, 7), "brokerPermission", live, WORKS, "2 write, 4 read, 6 both; limits the permission of every topic in routes";
            namesrv_addr: Option<String> = None, limit NAME_SERVERS, "namesrvAddr", restart, WORKS, "NameServers to register with, as `host:port` separated by `;`; `rmq-lite broker` falls back \
             to the NAMESRV_ADDR environment variable, then to none";
            region_id: String = "DefaultRegion".into(), "regionId", live, WORKS, "region ID in send responses, used by message traces";

            // A Raft group.
            enable_dledger_commit_log: bool = false, "enableDLegerCommitLog", restart, WORKS, "runs the broker as a member of a Raft group, which elects its master; brokerId, brokerRole, \
             haListenPort and inSyncReplicas are then ignored";
            dledger_group: Option<String> = None, "dLegerGroup", restart, WORKS, "name of the Raft group; defaults to brokerName";
            dledger_peers: Option<String> = None, "dLegerPeers", restart, WORKS, "Raft members, as `n0-host:port` separated by `;`; once the group exists, only the addresses \
             are used, and `rmq-lite raft` changes the membership";
            dledger_self_id: Option<String> = None, "dLegerSelfId", restart, WORKS, "this member's ID in dLegerPeers; a follower's brokerId is the ID's number plus one";
            preferred_leader_id: Option<String> = None, "preferredLeaderId", restart, WORKS, "members, separated by `;`, to which leadership is transferred once they have caught up";

            // Registration.
            register_name_server_period: i32 = 30_000, limit Limit::Range(1, i32::MAX as i64), "registerNameServerPeriod", restart, WORKS, "milliseconds between periodic registrations; clamped to between 10000 and 60000, as in Apache";
            register_broker_timeout_mills: i32 = 24_000, limit POSITIVE, "registerBrokerTimeoutMills", restart, WORKS, "milliseconds to wait for a NameServer's response";
            force_register: bool = true, "forceRegister", restart, idle("the broker always registers once per period"), "registers every period even if all NameServers are up to date";
            compressed_register: bool = false, "compressedRegister", restart, WORKS, "compresses the topics in a registration";
            enable_single_topic_register: bool = false, "enableSingleTopicRegister", live, WORKS, "needed with a NameServer's deleteTopicWithBrokerRegistration; rmq-lite then registers all topics after each change";

            // Topics and groups.
            default_topic_queue_nums: i32 = 8, limit Limit::Range(1, 65_535), "defaultTopicQueueNums", live, WORKS, "maximum number of queues of an auto-created topic; this is the queue count of TBW102, which \
             keeps its stored value while the key is unset";
            auto_create_topic_enable: bool = true, "autoCreateTopicEnable", live, WORKS, "creates a topic when a producer first sends to it";
            cluster_topic_enable: bool = true, "clusterTopicEnable", restart, WORKS, "creates a topic named after the cluster";
            broker_topic_enable: bool = true, "brokerTopicEnable", restart, WORKS, "creates a topic named after the broker";
            auto_create_subscription_group: bool = true, "autoCreateSubscriptionGroup", live, WORKS, "creates a consumer group when it is first used";
            enable_create_sys_group: bool = true, "enableCreateSysGroup", restart, idle("the consumer groups of RocketMQ's own tools can always be created"), "creates the consumer groups of RocketMQ's own tools at startup";
            validate_system_topic_when_update_topic: bool = true, "validateSystemTopicWhenUpdateTopic", live, WORKS, "rejects requests to create or update system topics";
            enable_mixed_message_type: bool = false, "enableMixedMessageType", live, WORKS, "allows topics of type MIXED, which accept every message type";
            trace_topic_enable: bool = false, fast true, "traceTopicEnable", restart, WORKS, "creates the message trace topic";
            msg_trace_topic_name: String = "RMQ_SYS_TRACE_TOPIC".into(), limit NOT_EMPTY, "msgTraceTopicName", restart, WORKS, "name of the message trace topic";
            trace_on: bool = true, "traceOn", live, WORKS, "enables message tracing in send responses";
            clear_retry_topic_when_delete_topic: bool = true, "clearRetryTopicWhenDeleteTopic", live, WORKS, "deletes a topic's POP retry topics along with it";

            // Sending.
            max_message_size: i32 = 4_194_304, limit POSITIVE, "maxMessageSize", live, WORKS, "maximum size of a message body in bytes";
            reject_transaction_message: bool = false, "rejectTransactionMessage", live, WORKS, "rejects transactional messages";
            start_accept_send_request_time_stamp: i64 = 0, "startAcceptSendRequestTimeStamp", live, WORKS, "rejects sends before this time, in milliseconds since 1970";
            message_delay_level: String = "1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h".into(), limit DELAY_LEVELS, "messageDelayLevel", restart, WORKS, "delays for delay levels 1, 2, …";
            timer_wheel_enable: bool = true, "timerWheelEnable", restart, WORKS, "enables scheduled messages with an arbitrary delivery time";
            timer_max_delay_sec: i32 = 259_200, limit POSITIVE, "timerMaxDelaySec", live, WORKS, "maximum delay of a scheduled message in seconds";
            timer_precision_ms: i32 = 1_000, limit POSITIVE, "timerPrecisionMs", restart, WORKS, "slot length in milliseconds, used for the timer files that an Apache broker reads and for \
             cancelling timers; delivery is always exact";
            mapped_file_size_timer_log: i32 = 104_857_600, limit POSITIVE, "mappedFileSizeTimerLog", restart, WORKS, "size of a timer log file in bytes";
            recall_message_enable: bool = false, "recallMessageEnable", live, WORKS, "lets producers recall a delayed message";
            transaction_time_out: i64 = 6_000, fast 2_000, limit POSITIVE_LONG, "transactionTimeOut", live, WORKS, "milliseconds before a half message is first checked";
            transaction_check_max: i32 = 15, limit POSITIVE, "transactionCheckMax", live, WORKS, "number of transaction checks before a half message is discarded";
            transaction_check_interval: i64 = 30_000, limit POSITIVE_LONG, "transactionCheckInterval", live, WORKS, "milliseconds between transaction checks; if unset with fast timings, the maximum of an exponential backoff";
            transaction_op_msg_max_size: i32 = 4_096, limit POSITIVE, "transactionOpMsgMaxSize", live, idle(ENDED), "maximum size in bytes of one record of finished half messages";
            transaction_op_batch_interval: i32 = 3_000, limit POSITIVE, "transactionOpBatchInterval", live, idle(ENDED), "milliseconds for which finished half messages are batched before they are recorded";

            // Pulling.
            lite_pull_message_enable: bool = true, "litePullMessageEnable", live, WORKS, "accepts request code 361, which lite pull consumers may use";
            long_polling_enable: bool = true, "longPollingEnable", live, WORKS, "holds an empty pull until a message arrives or the pull times out";
            short_polling_time_mills: i64 = 1_000, limit POSITIVE_LONG, "shortPollingTimeMills", live, WORKS, "milliseconds to hold a pull when longPollingEnable is off";
            pull_batch_max_message_count: i32 = 160, limit POSITIVE, "pullBatchMaxMessageCount", live, idle("Apache does not use it either; a pull returns at most 1024 messages"), "maximum number of messages that one pull can request";
            max_transfer_bytes_on_message_in_memory: i32 = 262_144, limit POSITIVE, "maxTransferBytesOnMessageInMemory", live, WORKS, "maximum bytes in one pull response";
            max_transfer_count_on_message_in_memory: i32 = 32, limit POSITIVE, "maxTransferCountOnMessageInMemory", live, WORKS, "maximum messages in one pull response";
            max_transfer_bytes_on_message_in_disk: i32 = 65_536, limit POSITIVE, "maxTransferBytesOnMessageInDisk", live, WORKS, "maximum bytes in one pull response for cold data";
            max_transfer_count_on_message_in_disk: i32 = 8, limit POSITIVE, "maxTransferCountOnMessageInDisk", live, WORKS, "maximum messages in one pull response for cold data";
            access_message_in_memory_max_ratio: i32 = 40, limit RATIO, "accessMessageInMemoryMaxRatio", live, WORKS, "data further than this percentage of physical memory from the end of the commit log counts as cold";
            max_filter_message_size: i32 = 16_000, limit POSITIVE, "maxFilterMessageSize", live, WORKS, "maximum bytes of consume queue that one filtered pull scans";
            travel_cq_file_num_when_get_message: i32 = 1, limit POSITIVE, "travelCqFileNumWhenGetMessage", live, idle("a pull reads as many files as it needs"), "maximum number of consume queue files that one pull reads";
            reject_pull_consumer_enable: bool = false, "rejectPullConsumerEnable", live, WORKS, "rejects legacy pull consumers";
            enable_property_filter: bool = false, fast true, "enablePropertyFilter", live, WORKS, "lets consumers filter with SQL92 expressions";
            filter_support_retry: bool = false, "filterSupportRetry", live, idle(RETRY_FILTER), "applies SQL92 expressions to retried messages too";
            use_server_side_reset_offset: bool = true, "useServerSideResetOffset", live, WORKS, "resets offsets on the broker, so consumers do not need to be online";
            enable_broadcast_offset_store: bool = true, "enableBroadcastOffsetStore", live, idle(PROXY), "stores the offsets of broadcasting consumers behind a proxy";
            flush_consumer_offset_interval: i32 = 5_000, limit POSITIVE, "flushConsumerOffsetInterval", restart, idle("committed offsets are saved within half a second"), "milliseconds between saves of consumer offsets";

            // Clients.
            notify_consumer_ids_changed_enable: bool = true, "notifyConsumerIdsChangedEnable", live, WORKS, "notifies consumers when their group changes";
            channel_expired_timeout: i64 = 120_000, limit POSITIVE_LONG, "channelExpiredTimeout", live, WORKS, "milliseconds without a heartbeat before a consumer is removed";
            subscription_expired_timeout: i64 = 600_000, limit POSITIVE_LONG, "subscriptionExpiredTimeout", live, idle("a subscription is kept as long as a consumer's heartbeats include it"), "milliseconds before a subscription that is in no heartbeat is removed";
            enable_register_producer: bool = true, "enableRegisterProducer", live, WORKS, "registers producers from their heartbeats; turning it off takes effect only if rejectTransactionMessage is on";
            server_channel_max_idle_time_seconds: i32 = 120, limit POSITIVE, "serverChannelMaxIdleTimeSeconds", restart, WORKS, "seconds without traffic before a connection is closed";
            server_socket_backlog: i32 = 1_024, limit POSITIVE, "serverSocketBacklog", restart, WORKS, "maximum number of connections waiting to be accepted";
            server_load_balancer_enable: bool = true, "serverLoadBalancerEnable", live, WORKS, "enables queue assignment by the broker";
            default_message_request_mode: MessageRequestMode = MessageRequestMode::Pull, "defaultMessageRequestMode", live, WORKS, "default consumption mode of a consumer group";
            default_pop_share_queue_num: i32 = -1, "defaultPopShareQueueNum", live, WORKS, "number of other consumers whose queues a POP consumer shares; less than 1 means all";
            revive_queue_num: i32 = 8, limit POSITIVE, "reviveQueueNum", restart, WORKS, "number of queues in the POP revive topic";
            pop_polling_size: i32 = 1_024, limit NATURAL, "popPollingSize", live, WORKS, "maximum number of held POP requests per group and queue (requests for any queue count as one queue)";
            pop_from_retry_probability: i32 = 20, limit NATURAL, "popFromRetryProbability", live, WORKS, "percentage of POP requests that read the retry topic first";
            enable_retry_topic_v2: bool = false, "enableRetryTopicV2", live, WORKS, "writes POP retries to `%RETRY%<group>+<topic>` instead of `%RETRY%<group>_<topic>`; both are read";
            init_pop_offset_by_check_msg_in_mem: bool = true, "initPopOffsetByCheckMsgInMem", live, WORKS, "lets a new POP group start at the beginning of a topic that has only recent messages";
            store_reply_message_enable: bool = true, "storeReplyMessageEnable", live, WORKS, "stores reply messages in addition to forwarding them";
            metrics_exporter_type: MetricsExporterType = MetricsExporterType::Disable, fast MetricsExporterType::Prom, "metricsExporterType", restart, idle(METRICS), "metrics exporter of Apache's broker";
            auto_delete_unused_stats: bool = true, "autoDeleteUnusedStats", live, WORKS, "drops the statistics of deleted topics and groups";
            config_black_list: String = "configBlackList;brokerConfigPath".into(), "configBlackList", restart, WORKS, "keys that UPDATE_BROKER_CONFIG cannot change, separated by `;`";

            // Store: places and sizes.
            store_path_root_dir: String = machine.under_home("store"), limit NOT_EMPTY, "storePathRootDir", restart, WORKS, "root directory of the store; `rmq-lite start` defaults to a location in its data directory";
            store_path_commit_log: Option<String> = None, limit NOT_EMPTY, "storePathCommitLog", restart, WORKS, "directory of the commit log; defaults to `commitlog` in the store root";
            store_path_consume_queue: Option<String> = None, limit NOT_EMPTY, "storePathConsumeQueue", restart, WORKS, "directory of the consume queues; defaults to `consumequeue` in the store root; Apache ignores this key";
            store_path_index: Option<String> = None, limit NOT_EMPTY, "storePathIndex", restart, WORKS, "directory of the index; defaults to `index` in the store root; Apache ignores this key";
            store_checkpoint: Option<String> = None, limit NOT_EMPTY, "storeCheckpoint", restart, WORKS, "path of the checkpoint file; defaults to `checkpoint` in the store root; Apache ignores this key";
            abort_file: Option<String> = None, limit NOT_EMPTY, "abortFile", restart, WORKS, "path of the abort file, which exists while the broker runs; defaults to `abort` in the \
             store root; Apache ignores this key";
            mapped_file_size_commit_log: i32 = 1_073_741_824, limit Limit::Range(1_024, i32::MAX as i64), "mappedFileSizeCommitLog", restart, WORKS, "size of a commit log file in bytes";
            mapped_file_size_consume_queue: i32 = 6_000_000, limit Limit::Range(20, i32::MAX as i64), "mappedFileSizeConsumeQueue", restart, WORKS, "size of a consume queue file in bytes, rounded up to a multiple of the 20-byte entry size";
            message_index_enable: bool = true, "messageIndexEnable", restart, WORKS, "indexes messages by key";
            max_hash_slot_num: i32 = 5_000_000, limit POSITIVE, "maxHashSlotNum", restart, WORKS, "number of hash slots per index file";
            max_index_num: i32 = 20_000_000, limit POSITIVE, "maxIndexNum", restart, WORKS, "number of entries per index file";
            max_msgs_num_batch: i32 = 64, limit POSITIVE, "maxMsgsNumBatch", live, WORKS, "maximum number of messages that one query returns";
            default_query_max_num: i32 = 32, limit POSITIVE, "defaultQueryMaxNum", live, WORKS, "default number of messages that a query returns";
            message_index_safe: bool = false, "messageIndexSafe", restart, idle("the index never affects where recovery starts"), "takes the index into account when choosing where recovery starts";

            // Store: durability.
            flush_disk_type: FlushDiskType = FlushDiskType::AsyncFlush, "flushDiskType", live, WORKS, "SYNC_FLUSH acknowledges a send after it is flushed to disk; ASYNC_FLUSH acknowledges it immediately";
            sync_flush_timeout: i32 = 5_000, limit POSITIVE, "syncFlushTimeout", live, WORKS, "milliseconds to wait for a flush before a send returns FLUSH_DISK_TIMEOUT";
            flush_interval_commit_log: i32 = 500, limit POSITIVE, "flushIntervalCommitLog", live, WORKS, "milliseconds between flushes of the commit log with ASYNC_FLUSH";
            flush_commit_log_timed: bool = true, "flushCommitLogTimed", restart, idle("the commit log is always flushed once per interval"), "flushes the commit log at a fixed interval instead of when messages arrive";
            flush_commit_log_least_pages: i32 = 4, limit NATURAL, "flushCommitLogLeastPages", live, WORKS, "minimum number of dirty 4 KiB pages for a commit log flush";
            flush_commit_log_thorough_interval: i32 = 10_000, limit NATURAL, "flushCommitLogThoroughInterval", live, WORKS, "milliseconds after which the commit log is flushed regardless of flushCommitLogLeastPages";
            flush_interval_consume_queue: i32 = 1_000, limit POSITIVE, "flushIntervalConsumeQueue", live, WORKS, "milliseconds between flushes of the consume queues";
            flush_consume_queue_least_pages: i32 = 2, limit NATURAL, "flushConsumeQueueLeastPages", live, WORKS, "minimum number of dirty 4 KiB pages for a consume queue flush";
            flush_consume_queue_thorough_interval: i32 = 60_000, limit NATURAL, "flushConsumeQueueThoroughInterval", live, WORKS, "milliseconds after which consume queues are flushed regardless of flushConsumeQueueLeastPages";
            check_crc_on_recover: bool = true, "checkCRCOnRecover", restart, WORKS, "verifies the CRC of message bodies during recovery";
            duplication_enable: bool = false, "duplicationEnable", restart, idle(REPLICATION), "leaves dispatching to an external replicator";
            flush_delay_offset_interval: i64 = 10_000, limit POSITIVE_LONG, "flushDelayOffsetInterval", restart, idle(DELAYS), "milliseconds between saves of the delay level offsets";

            // Store: deletion.
            delete_when: String = "04".into(), limit HOURS, "deleteWhen", live, WORKS, "hours of the day at which expired files are deleted, `00` to `23`, separated by `;`";
            file_reserved_time: i32 = 72, limit NATURAL, "fileReservedTime", live, WORKS, "hours to keep a commit log file after its last message";
            disk_max_used_space_ratio: i32 = 75, limit RATIO, "diskMaxUsedSpaceRatio", live, WORKS, "disk usage in percent above which expired files are deleted at any hour; clamped to between \
             10 and 95, as in Apache";
            disk_space_clean_forcibly_ratio: i32 = 85, limit RATIO, "diskSpaceCleanForciblyRatio", live, idle(DISK_GUARD), "disk usage in percent above which files are deleted before they expire";
            disk_space_warning_level_ratio: i32 = 90, limit RATIO, "diskSpaceWarningLevelRatio", live, idle(DISK_GUARD), "disk usage in percent above which Apache rejects writes";
            clean_file_forcibly_enable: bool = true, "cleanFileForciblyEnable", live, WORKS, "allows deleting files before they expire when the disk is nearly full";
            delete_file_batch_max: i32 = 10, limit POSITIVE, "deleteFileBatchMax", live, WORKS, "maximum number of commit log files deleted per cleanup";
            clean_resource_interval: i32 = 10_000, limit POSITIVE, "cleanResourceInterval", live, WORKS, "milliseconds between cleanups";
            delete_commit_log_files_interval: i32 = 100, limit NATURAL, "deleteCommitLogFilesInterval", live, idle(UNLINK), "milliseconds between deletions of commit log files";
            delete_consume_queue_files_interval: i32 = 100, limit NATURAL, "deleteConsumeQueueFilesInterval", live, idle(UNLINK), "milliseconds between deletions of consume queue files";
            destroy_maped_file_interval_forcibly: i32 = 120_000, limit NATURAL, "destroyMapedFileIntervalForcibly", live, idle(NOTHING_HANGS), "milliseconds before a deleted file that is still being read is forcibly removed";
            redelete_hanged_file_interval: i32 = 120_000, limit NATURAL, "redeleteHangedFileInterval", live, idle(NOTHING_HANGS), "milliseconds between attempts to delete a file that is still being read";

            // Replication.
            slave_read_enable: bool = false, "slaveReadEnable", live, WORKS, "lets consumers read from a slave when the master is busy; on for the slave of `rmq-lite \
             start --slave`; a slave always serves reads while its master is down";
            ha_listen_port: i32 = 0, limit Limit::Range(i32::MIN as i64, 65_535), "haListenPort", restart, WORKS, "port for slaves; 0 or less means listenPort plus 1";
            ha_master_address: Option<String> = None, "haMasterAddress", restart, WORKS, "the master's replication address as `host:port`; if unset, a slave gets it from the NameServer";
            ha_send_heartbeat_interval: i32 = 5_000, limit POSITIVE, "haSendHeartbeatInterval", restart, WORKS, "milliseconds between replication heartbeats";
            ha_housekeeping_interval: i32 = 20_000, limit POSITIVE, "haHousekeepingInterval", restart, WORKS, "milliseconds without traffic before the replication connection is reopened";
            ha_transfer_batch_size: i32 = 32_768, limit POSITIVE, "haTransferBatchSize", restart, WORKS, "maximum size of a replication frame in bytes";
            ha_max_gap_not_in_sync: i32 = 268_435_456, limit POSITIVE, "haMaxGapNotInSync", live, WORKS, "maximum lag in bytes for a slave to count as in sync";
            slave_timeout: i32 = 3_000, limit POSITIVE, "slaveTimeout", live, WORKS, "milliseconds to wait for slaves before a send returns FLUSH_SLAVE_TIMEOUT";
            put_message_timeout: i32 = 8_000, limit POSITIVE, "putMessageTimeout", live, idle(REPLICATION), "milliseconds before a send that waits for the disk and slaves times out";
            in_sync_replicas: i32 = 1, limit POSITIVE, "inSyncReplicas", live, WORKS, "number of replicas, including the master, that SYNC_MASTER waits for; 2 if unset (Apache \
             uses 1, so it waits for no slave)";
            min_in_sync_replicas: i32 = 1, limit POSITIVE, "minInSyncReplicas", live, idle(REPLICATION), "minimum number of in-sync replicas for a send to be accepted";
            total_replicas: i32 = 1, limit POSITIVE, "totalReplicas", restart, idle(REPLICATION), "number of replicas in the broker group";
        }
        internal {
            // Priority messages.
            priority_order_asc: bool = true, "priorityOrderAsc", live, "a higher number is a higher priority; if false, priority 0 is delivered first";
            pop_from_retry_probability_for_priority: i32 = 0, limit NATURAL, "popFromRetryProbabilityForPriority", live, "percentage of POP requests in priority order that read the retry topic first";
            use_separate_retry_queue: bool = false, "useSeparateRetryQueue", live, "gives a POP retry topic as many queues as its topic, so that retries keep their priority among themselves";

            // Lite topics and light message queues (LMQ).
            enable_lmq: bool = false, "enableLmq", restart, "enables light message queues, which lite topics need; both work without it except with `--strict`";
            enable_multi_dispatch: bool = false, "enableMultiDispatch", restart, "adds a message to the light message queues that it names; works without it except with `--strict`";
            enable_lmq_quota: bool = false, "enableLmqQuota", live, "rejects a send that would exceed maxLmqConsumeQueueNum";
            max_lmq_consume_queue_num: i32 = 20_000, limit NATURAL, "maxLmqConsumeQueueNum", live, "maximum number of lite topics and other light message queues, if enableLmqQuota is on";
            min_lite_ttl: i64 = 900_000, limit NATURAL_LONG, "minLiteTTl", live, "minimum milliseconds after its last message before a lite topic expires";
            lite_ttl_check_interval: i64 = 120_000, limit POSITIVE_LONG, "liteTtlCheckInterval", live, "milliseconds between checks for expired lite topics";
            lite_subscription_check_timeout_mills: i64 = 180_000, limit POSITIVE_LONG, "liteSubscriptionCheckTimeoutMills", live, "milliseconds without an update before a client loses its lite subscriptions";
            max_lite_subscription_count: i64 = 100_000, limit NATURAL_LONG, "maxLiteSubscriptionCount", live, "maximum number of lite subscriptions, counted as pairs of client and lite topic";

            // Compacted topics.
            enable_compaction: bool = true, "enableCompaction", live, "compacts topics that have `cleanup.policy=COMPACTION`";
            compaction_schedule_internal: i32 = 900_000, limit POSITIVE, "compactionScheduleInternal", live, "milliseconds between compactions";

            // Other keys of 5.4 and 5.5.
            use_message_filter_for_notification: bool = true, "useMessageFilterForNotification", live, "applies the consumer's tag filter to NOTIFICATION requests";
            max_message_filter_num_for_notification: i32 = 64, limit NATURAL, "maxMessageFilterNumForNotification", live, "backlog from which a NOTIFICATION request reports messages without filtering them";
            index_rocks_db_enable: bool = false, "indexRocksDBEnable", live, "returns the oldest matches of a message query first, so that `lastKey` can page through them; RocksDB is not used";
            enable_split_metadata: bool = true, "enableSplitMetadata", live, "returns topics and groups in pages to clients that request pages";
            split_metadata_size: i32 = 2_000, limit POSITIVE, "splitMetadataSize", live, "maximum number of topics or groups in one page";
        }
        named {
            "maxLmqExportNum": i32 = 1000, "maximum number of changed lite topics and LMQs that a stop writes in Apache's format; only rmq-lite has this key";
            "useTLS": bool = false, "use TLS for the broker's own calls, like tls.enable";
            "aclEnable": bool = false, "check requests against the accounts in conf/plain_acl.yml, as RocketMQ 4.x does";
            "rocketmqHome": Option<String> = None, "the directory that holds conf/plain_acl.yml; by default $ROCKETMQ_HOME";
            "authenticationEnabled": Option<bool> = None, "require a valid signature on every request";
            "authorizationEnabled": Option<bool> = None, "apply the users' policies; this also requires signatures";
            "authenticationWhitelist": Option<String> = None, "request codes and gRPC message names that need no signature, separated by commas";
            "authorizationWhitelist": Option<String> = None, "request codes and gRPC message names that need no policy, separated by commas";
            "initAuthenticationUser": Option<String> = None, "a Super user that a start creates unless it exists, as JSON with username and password";
            "innerClientAuthenticationCredentials": Option<String> = None, "a Super user that signs the broker's own requests, as JSON with accessKey and secretKey";
            "migrateAuthFromV1Enabled": Option<bool> = None, "create a user for each account in conf/plain_acl.yml, unless it exists";
            "authenticationProvider": Option<String> = None, "optional; only Apache's own classes are supported";
            "authorizationProvider": Option<String> = None, "optional; only Apache's own classes are supported";
            "authenticationMetadataProvider": Option<String> = None, "optional; only Apache's own classes are supported";
            "authorizationMetadataProvider": Option<String> = None, "optional; only Apache's own classes are supported";
            "authenticationStrategy": Option<String> = None, "optional; every request is checked, also with Apache's stateful class";
            "authorizationStrategy": Option<String> = None, "optional; every request is checked, also with Apache's stateful class";
        }
        texts {
            "brokerConfigPath": Option<String> = None, PLACES;
            "recoverConcurrently": bool = false, ACTING;
            "sendHeartbeatTimeoutMillis": i32 = 1000, ACTING;
            "brokerHeartbeatInterval": i32 = 1000, ACTING;
            "brokerNotActiveTimeoutMillis": i64 = 10_000, ACTING;
            "syncBrokerMemberGroupPeriod": i32 = 1000, ACTING;
            "cleanOfflineBrokerInterval": i32 = 30_000, ACTING;
            "forwardTimeout": i64 = 3000, ACTING;
            "enableSlaveActingMaster": bool = false, ACTING;
            "enableRemoteEscape": bool = false, ACTING;
            "skipPreOnline": bool = false, ACTING;
            "asyncSendEnable": bool = true, ACTING;
            "lockInStrictMode": bool = false, ACTING;
            "compatibleWithOldNameSrv": bool = true, ACTING;
            "messageStorePlugIn": String = String::new(), OWN_STORE;
            "readOnlyCommitLogStorePaths": Option<String> = None, OWN_STORE;
            "mapperFileSizeBatchConsumeQueue": i32 = 13_800_000, OWN_STORE;
            "maxRecoveryCommitlogFiles": i32 = 30, OWN_STORE;
            "putMsgIndexHightWater": i32 = 600_000, OWN_STORE;
            "maxBatchDeleteFilesNum": i32 = 50, OWN_STORE;
            "maxTopicLength": i32 = 127, OWN_STORE;
            "autoMessageVersionOnTopicLen": bool = true, OWN_STORE;
            "correctLogicMinOffsetSleepInterval": i32 = 1, OWN_STORE;
            "correctLogicMinOffsetForceInterval": i32 = 300_000, OWN_STORE;
            "searchBcqByCacheEnable": bool = true, OWN_STORE;
            "logicalDiskSpaceCleanForciblyThreshold": f64 = 0.8, OWN_STORE;
            "maxConsumeQueueScan": i32 = 20_000, OWN_STORE;
            "sampleCountThreshold": i32 = 5000, OWN_STORE;
            "readUnCommitted": bool = false, OWN_STORE;
            "sendMessageThreadPoolNums": i32 = machine.cores.min(4) as i32, THREADS;
            "putMessageFutureThreadPoolNums": i32 = machine.cores.min(4) as i32, THREADS;
            "pullMessageThreadPoolNums": i32 = 16 + 2 * machine.cores as i32, THREADS;
            "litePullMessageThreadPoolNums": i32 = 16 + 2 * machine.cores as i32, THREADS;
            "ackMessageThreadPoolNums": i32 = 16, THREADS;
            "processReplyMessageThreadPoolNums": i32 = 16 + 2 * machine.cores as i32, THREADS;
            "queryMessageThreadPoolNums": i32 = 8 + machine.cores as i32, THREADS;
            "adminBrokerThreadPoolNums": i32 = 16, THREADS;
            "clientManageThreadPoolNums": i32 = 32, THREADS;
            "consumerManageThreadPoolNums": i32 = 32, THREADS;
            "loadBalanceProcessorThreadPoolNums": i32 = 32, THREADS;
            "heartbeatThreadPoolNums": i32 = machine.cores.min(32) as i32, THREADS;
            "recoverThreadPoolNums": i32 = 32, THREADS;
            "endTransactionThreadPoolNums": i32 = 8 + 2 * machine.cores as i32, THREADS;
            "serverWorkerThreads": i32 = 8, THREADS;
            "serverCallbackExecutorThreads": i32 = 0, THREADS;
            "serverSelectorThreads": i32 = 3, THREADS;
            "clientWorkerThreads": i32 = 4, THREADS;
            "clientCallbackExecutorThreads": i32 = machine.cores as i32, THREADS;
            "dispatchCqThreads": i32 = 10, THREADS;
            "dispatchCqCacheNum": i32 = 4096, THREADS;
            "enableAsyncReput": bool = true, THREADS;
            "recheckReputOffsetFromCq": bool = false, THREADS;
            "dispatchFromSenderThread": bool = false, THREADS;
            "enableBuildConsumeQueueConcurrently": bool = false, THREADS;
            "batchDispatchRequestThreadPoolNums": i32 = 16, THREADS;
            "flushConsumerOffsetHistoryInterval": i32 = 60_000, OWN_BROKER;
            "disableConsumeIfConsumerReadSlowly": bool = false, OWN_BROKER;
            "consumerFallbehindThreshold": i64 = 17_179_869_184, OWN_BROKER;
            "broadcastOffsetExpireSecond": i64 = 120, OWN_BROKER;
            "broadcastOffsetExpireMaxSecond": i64 = 300, OWN_BROKER;
            "realTimeNotifyConsumerChange": bool = true, OWN_BROKER;
            "consumerOffsetUpdateVersionStep": i64 = 500, OWN_BROKER;
            "useStaticSubscription": bool = false, OWN_BROKER;
            "enableCleanExpiredOffset": bool = false, OWN_BROKER;
            "fetchNameSrvAddrByDnsLookup": bool = false, DISCOVERY;
            "fetchNamesrvAddrByAddressServer": bool = false, DISCOVERY;
            "updateNameServerAddrPeriod": i32 = 120_000, DISCOVERY;
            "fetchNamesrvAddrInterval": i64 = 10_000, DISCOVERY;
            "rmqAddressServerDomain": Option<String> = None, DISCOVERY;
            "rmqAddressServerSubGroup": Option<String> = None, DISCOVERY;
            "sendThreadPoolQueueCapacity": i32 = 10_000, QUEUES;
            "putThreadPoolQueueCapacity": i32 = 10_000, QUEUES;
            "pullThreadPoolQueueCapacity": i32 = 100_000, QUEUES;
            "litePullThreadPoolQueueCapacity": i32 = 100_000, QUEUES;
            "ackThreadPoolQueueCapacity": i32 = 100_000, QUEUES;
            "replyThreadPoolQueueCapacity": i32 = 10_000, QUEUES;
            "queryThreadPoolQueueCapacity": i32 = 20_000, QUEUES;
            "clientManagerThreadPoolQueueCapacity": i32 = 1_000_000, QUEUES;
            "consumerManagerThreadPoolQueueCapacity": i32 = 1_000_000, QUEUES;
            "heartbeatThreadPoolQueueCapacity": i32 = 50_000, QUEUES;
            "endTransactionPoolQueueCapacity": i32 = 100_000, QUEUES;
            "adminBrokerThreadPoolQueueCapacity": i32 = 10_000, QUEUES;
            "loadBalanceThreadPoolQueueCapacity": i32 = 100_000, QUEUES;
            "brokerFastFailureEnable": bool = true, QUEUES;
            "waitTimeMillsInSendQueue": i64 = 200, QUEUES;
            "waitTimeMillsInPullQueue": i64 = 5000, QUEUES;
            "waitTimeMillsInLitePullQueue": i64 = 5000, QUEUES;
            "waitTimeMillsInHeartbeatQueue": i64 = 31_000, QUEUES;
            "waitTimeMillsInTransactionQueue": i64 = 3000, QUEUES;
            "waitTimeMillsInAckQueue": i64 = 3000, QUEUES;
            "waitTimeMillsInAdminBrokerQueue": i64 = 5000, QUEUES;
            "serverOnewaySemaphoreValue": i32 = 256, QUEUES;
            "serverAsyncSemaphoreValue": i32 = 64, QUEUES;
            "clientOnewaySemaphoreValue": i32 = 65_535, QUEUES;
            "clientAsyncSemaphoreValue": i32 = 65_535, QUEUES;
            "osPageCacheBusyTimeOutMills": i64 = 1000, QUEUES;
            "maxAsyncPutMessageRequests": i32 = 5000, QUEUES;
            "highSpeedMode": bool = false, STATS;
            "commercialBaseCount": i32 = 1, STATS;
            "commercialSizePerMsg": i32 = 4096, STATS;
            "accountStatsEnable": bool = true, STATS;
            "accountStatsPrintZeroValues": bool = true, STATS;
            "maxStatsIdleTimeInMinutes": i32 = -1, STATS;
            "enableDetailStat": bool = true, STATS;
            "isolateLogEnable": bool = false, STATS;
            "estimateAccumulation": bool = true, STATS;
            "printChannelGroups": bool = false, STATS;
            "printChannelGroupsMinNum": i32 = 5, STATS;
            "enableLmqStats": bool = false, STATS;
            "debugLockEnable": bool = false, STATS;
            "diskFallRecorded": bool = true, STATS;
            "transferMsgByHeap": bool = true, MAPPING;
            "commitIntervalCommitLog": i32 = 200, MAPPING;
            "commitCommitLogLeastPages": i32 = 4, MAPPING;
            "flushLeastPagesWhenWarmMapedFile": i32 = 4096, MAPPING;
            "commitCommitLogThoroughInterval": i32 = 200, MAPPING;
            "warmMapedFileEnable": bool = false, MAPPING;
            "transientStorePoolEnable": bool = false, MAPPING;
            "transientStorePoolSize": i32 = 5, MAPPING;
            "fastFailIfNoBufferInStorePool": bool = false, MAPPING;
            "mappedFileSwapEnable": bool = true, MAPPING;
            "commitLogForceSwapMapInterval": i64 = 43_200_000, MAPPING;
            "commitLogSwapMapInterval": i64 = 3_600_000, MAPPING;
            "commitLogSwapMapReserveFileNum": i32 = 100, MAPPING;
            "logicQueueForceSwapMapInterval": i64 = 43_200_000, MAPPING;
            "logicQueueSwapMapInterval": i64 = 3_600_000, MAPPING;
            "cleanSwapedMapInterval": i64 = 300_000, MAPPING;
            "logicQueueSwapMapReserveFileNum": i32 = 20, MAPPING;
            "wakeCommitWhenPutMessage": bool = true, MAPPING;
            "wakeFlushWhenPutMessage": bool = false, MAPPING;
            "putConsumeQueueDataByFileChannel": bool = true, MAPPING;
            "enableCalcFilterBitMap": bool = false, BITMAP;
            "expectConsumerNumUseFilter": i32 = 32, BITMAP;
            "maxErrorRateOfBloomFilter": i32 = 20, BITMAP;
            "filterDataCleanTimeSpan": i64 = 86_400_000, BITMAP;
            "enableConsumeQueueExt": bool = false, BITMAP;
            "mappedFileSizeConsumeQueueExt": i32 = 50_331_648, BITMAP;
            "bitMapLengthConsumeQueueExt": i32 = 64, BITMAP;
            "enableNetWorkFlowControl": bool = false, NETTY;
            "enableFastChannelEventProcess": bool = false, NETTY;
            "serverSocketSndBufSize": i32 = 0, NETTY;
            "serverSocketRcvBufSize": i32 = 0, NETTY;
            "writeBufferHighWaterMark": i32 = 0, NETTY;
            "writeBufferLowWaterMark": i32 = 0, NETTY;
            "serverNettyWorkerGroupEnable": bool = true, NETTY;
            "serverPooledByteBufAllocatorEnable": bool = true, NETTY;
            "enableShutdownGracefully": bool = false, NETTY;
            "shutdownWaitTimeSeconds": i32 = 30, NETTY;
            "useEpollNativeSelector": bool = false, NETTY;
            "connectTimeoutMillis": i32 = 3000, NETTY;
            "channelNotActiveInterval": i64 = 60_000, NETTY;
            "isScanAvailableNameSrv": bool = true, NETTY;
            "clientChannelMaxIdleTimeSeconds": i32 = 120, NETTY;
            "clientSocketSndBufSize": i32 = 0, NETTY;
            "clientSocketRcvBufSize": i32 = 0, NETTY;
            "clientPooledByteBufAllocatorEnable": bool = false, NETTY;
            "clientCloseSocketIfTimeout": bool = true, NETTY;
            "socksProxyConfig": String = "{}".into(), NETTY;
            "disableCallbackExecutor": bool = false, NETTY;
            "disableNettyWorkerGroup": bool = false, NETTY;
            "maxReconnectIntervalTimeSeconds": i64 = 60, NETTY;
            "enableReconnectForGoAway": bool = true, NETTY;
            "popPollingMapSize": i32 = 100_000, POP;
            "maxPopPollingSize": i64 = 100_000, POP;
            "reviveInterval": i64 = 1000, POP;
            "reviveMaxSlow": i64 = 3, POP;
            "reviveScanTime": i64 = 10_000, POP;
            "enableSkipLongAwaitingAck": bool = false, POP;
            "reviveAckWaitMs": i64 = 180_000, POP;
            "enablePopLog": bool = false, POP;
            "enablePopBufferMerge": bool = false, POP;
            "popCkStayBufferTime": i32 = 10_000, POP;
            "popCkStayBufferTimeOut": i32 = 3000, POP;
            "popCkMaxBufferSize": i32 = 200_000, POP;
            "popCkOffsetMaxQueueSize": i32 = 20_000, POP;
            "enablePopBatchAck": bool = false, POP;
            "popLongPollingForceNotifyInterval": i64 = 800, POP;
            "enableNotifyBeforePopCalculateLag": bool = true, POP;
            "enableNotifyAfterPopOrderLockRelease": bool = true, POP;
            "retrieveMessageFromPopRetryTopicV1": bool = true, RETRY_V1;
            "popConsumerFSServiceInit": bool = true, POP;
            "popConsumerKVServiceLog": bool = false, POP;
            "popConsumerKVServiceInit": bool = false, POP;
            "popConsumerKVServiceEnable": bool = false, POP;
            "popReviveMaxReturnSizePerRead": i32 = 16_384, POP;
            "popReviveMaxAttemptTimes": i32 = 16, POP;
            "loadBalancePollNameServerInterval": i64 = 30_000, POP;
            "popResponseReturnActualRetryTopic": bool = false, POP;
            "popInflightMessageThreshold": i64 = 10_000, POP;
            "enablePopMessageThreshold": bool = false, POP;
            "skipWhenCKRePutReachMaxTimes": bool = false, POP;
            "appendAckAsync": bool = false, POP;
            "appendCkAsync": bool = false, POP;
            "transactionMetricFlushInterval": i64 = 3000, STATS;
            "delayOffsetUpdateVersionStep": i64 = 200, DELAYS;
            "allowRecallWhenBrokerNotWriteable": bool = true, RECALL;
            "timerRollWindowSlot": i32 = 172_800, TIMERS;
            "timerFlushIntervalMs": i32 = 1000, TIMERS;
            "timerGetMessageThreadNum": i32 = 3, TIMERS;
            "timerPutMessageThreadNum": i32 = 3, TIMERS;
            "timerEnableDisruptor": bool = false, TIMERS;
            "timerEnableCheckMetrics": bool = true, TIMERS;
            "timerInterceptDelayLevel": bool = false, TIMERS;
            "disappearTimeAfterStart": i32 = -1, AT_ONCE;
            "timerStopEnqueue": bool = false, TIMERS;
            "timerCheckMetricsWhen": String = "05".into(), TIMERS;
            "timerSkipUnknownError": bool = false, TIMERS;
            "timerWarmEnable": bool = false, TIMERS;
            "timerStopDequeue": bool = false, TIMERS;
            "timerEnableRetryUntilSuccess": bool = false, TIMERS;
            "timerCongestNumEachSlot": i32 = i32::MAX, NO_SLOTS;
            "timerMetricSmallThreshold": i32 = 1_000_000, TIMERS;
            "timerProgressLogIntervalMs": i32 = 10_000, TIMERS;
            "enableScheduleMessageStats": bool = true, STATS;
            "enableScheduleAsyncDeliver": bool = false, OWN_BROKER;
            "scheduleAsyncDeliverMaxPendingLimit": i32 = 2000, OWN_BROKER;
            "scheduleAsyncDeliverMaxResendNum2Blocked": i32 = 3, OWN_BROKER;
            "timerColdDataCheckIntervalMs": i32 = 60_000, TIMERS;
            "configName": Option<String> = None, ACCESS;
            "clusterName": Option<String> = None, ACCESS;
            "authConfigPath": Option<String> = None, ACCESS;
            "userCacheMaxNum": Option<i32> = None, ACCESS;
            "userCacheExpiredSecond": Option<i32> = None, ACCESS;
            "userCacheRefreshSecond": Option<i32> = None, ACCESS;
            "aclCacheMaxNum": Option<i32> = None, ACCESS;
            "aclCacheExpiredSecond": Option<i32> = None, ACCESS;
            "aclCacheRefreshSecond": Option<i32> = None, ACCESS;
            "statefulAuthenticationCacheMaxNum": Option<i32> = None, ACCESS;
            "statefulAuthenticationCacheExpiredSecond": Option<i32> = None, ACCESS;
            "statefulAuthorizationCacheMaxNum": Option<i32> = None, ACCESS;
            "statefulAuthorizationCacheExpiredSecond": Option<i32> = None, ACCESS;
            "enableControllerMode": bool = false, CONTROLLER;
            "controllerAddr": String = String::new(), CONTROLLER;
            "fetchControllerAddrByDnsLookup": bool = false, CONTROLLER;
            "syncBrokerMetadataPeriod": i64 = 5000, CONTROLLER;
            "checkSyncStateSetPeriod": i64 = 5000, CONTROLLER;
            "syncControllerMetadataPeriod": i64 = 10_000, CONTROLLER;
            "controllerHeartBeatTimeoutMills": i64 = 10_000, CONTROLLER;
            "brokerElectionPriority": i32 = i32::MAX, CONTROLLER;
            "storePathEpochFile": Option<String> = None, CONTROLLER;
            "storePathBrokerIdentity": Option<String> = None, CONTROLLER;
            "allAckInSyncStateSet": bool = false, CONTROLLER;
            "enableAutoInSyncReplicas": bool = false, CONTROLLER;
            "syncFromLastFile": bool = false, CONTROLLER;
            "asyncLearner": bool = false, CONTROLLER;
            "metricsOtelCardinalityLimit": i32 = 50_000, METRICS;
            "metricsGrpcExporterTarget": String = String::new(), METRICS;
            "metricsGrpcExporterHeader": String = String::new(), METRICS;
            "metricGrpcExporterTimeOutInMills": i64 = 3000, METRICS;
            "metricGrpcExporterIntervalInMills": i64 = 60_000, METRICS;
            "metricLoggingExporterIntervalInMills": i64 = 10_000, METRICS;
            "metricsPromExporterPort": i32 = 5557, METRICS;
            "metricsPromExporterHost": String = String::new(), METRICS;
            "metricsLabel": String = String::new(), METRICS;
            "metricsInDelta": bool = false, METRICS;
            "coldCtrStrategyEnable": bool = false, COLD;
            "usePIDColdCtrStrategy": bool = true, COLD;
            "cgColdReadThreshold": i64 = 3_145_728, COLD;
            "globalColdReadThreshold": i64 = 104_857_600, COLD;
            "coldDataFlowControlEnable": bool = false, COLD;
            "coldDataScanEnable": bool = false, COLD;
            "dataReadAheadEnable": bool = true, COLD;
            "sampleSteps": i32 = 32, COLD;
            "accessMessageInMemoryHotRatio": i32 = 26, COLD;
            "enableSplitRegistration": bool = false, REGISTER;
            "splitRegistrationSize": i32 = 800, REGISTER;
            "configManagerVersion": String = "v1".into(), ROCKSDB;
            "storeType": String = "default".into(), ROCKSDB;
            "cleanRocksDBDirtyCQIntervalMin": i64 = 60, ROCKSDB;
            "statRocksDBCQIntervalSec": i64 = 10, ROCKSDB;
            "memTableFlushIntervalMs": i64 = 3_600_000, ROCKSDB;
            "realTimePersistRocksDBConfig": bool = true, ROCKSDB;
            "enableRocksDBLog": bool = false, ROCKSDB;
            "rocksdbCQDoubleWriteEnable": bool = false, ROCKSDB;
            "bottomMostCompressionTypeForConsumeQueueStore": String = "zstd".into(), ROCKSDB;
            "rocksdbCompressionType": String = "lz4".into(), ROCKSDB;
            "rocksdbFlushWalFrequency": i32 = 1024, ROCKSDB;
            "rocksdbWalFileRollingThreshold": i64 = 1_073_741_824, ROCKSDB;
            "isBrokerContainer": bool = false, CONTAINER;
            "isInBrokerContainer": bool = false, CONTAINER;
            "storePathDLedgerCommitLog": Option<String> = None, RAFT;
            "enableBatchPush": bool = false, RAFT;
            "compactionMappedFileSize": i32 = 104_857_600, COMPACTION;
            "compactionCqMappedFileSize": i32 = 10_485_760, COMPACTION;
            "maxOffsetMapSize": i32 = 104_857_600, COMPACTION;
            "compactionThreadNum": i32 = 6, COMPACTION;
            "useReentrantLockWhenPutMessage": bool = true, LOCKS;
            "topicQueueLockNum": i32 = 32, LOCKS;
            "spinLockCollisionRetreatOptimalDegree": i32 = 1000, LOCKS;
            "useABSLock": bool = false, LOCKS;
            "offsetCheckInSlave": bool = false, REPLICATION;
            "haFlowControlEnable": bool = false, REPLICATION;
            "maxHaTransferByteInSecond": i64 = 104_857_600, REPLICATION;
            "haMaxTimeSlaveNotCatchup": i64 = 15_000, REPLICATION;
            "syncMasterFlushOffsetWhenStartup": bool = false, REPLICATION;
            "maxChecksumRange": i64 = 1_073_741_824, REPLICATION;
            "replicasPerDiskPartition": i32 = 1, REPLICATION;
            "maxSlaveResendLength": i64 = 268_435_456, REPLICATION;
            "enabledAppendPropCRC": bool = false, CRC;
            "forceVerifyPropCRC": bool = false, CRC;
            // Added in 5.4 or 5.5.
            "combineAssignOffsetCQType": Option<String> = None, ROCKSDB;
            "combineCQEnableCheckSelf": Option<bool> = None, ROCKSDB;
            "combineCQLoadingCQTypes": Option<String> = None, ROCKSDB;
            "combineCQMaxExtraSearchCommitLogFiles": Option<i32> = None, ROCKSDB;
            "combineCQPreferCQType": Option<String> = None, ROCKSDB;
            "enableAcceleratedRecovery": Option<bool> = None, OWN_STORE;
            "enableConnectionMetrics": Option<bool> = None, METRICS;
            "enableLagAndDlqMetrics": Option<bool> = None, METRICS;
            "enableLogConsumeQueueRepeatedlyBuildWhenRecover": Option<bool> = None, OWN_STORE;
            "enableMessageStoreMetrics": Option<bool> = None, METRICS;
            "enablePopMetrics": Option<bool> = None, METRICS;
            "enableRemotingMetrics": Option<bool> = None, METRICS;
            "enableRequestMetrics": Option<bool> = None, METRICS;
            "enableRunningFlagsInFlush": Option<bool> = None, OWN_STORE;
            "enableStatsMetrics": Option<bool> = None, METRICS;
            "enableTransactionMetrics": Option<bool> = None, METRICS;
            "popPollingMapExpireTimeSeconds": Option<i32> = None, POP;
            "writeWithoutMmap": Option<bool> = None, MAPPING;
            "popReviveConcurrency": Option<i32> = None, POP;
            "popReviveSkipIfGroupAbsent": Option<bool> = None, POP;
            "transactionCheckRocksdbCoreThreads": Option<i32> = None, ROCKSDB;
            "transactionCheckRocksdbMaxThreads": Option<i32> = None, ROCKSDB;
            "transactionCheckRocksdbQueueCapacity": Option<i32> = None, ROCKSDB;
            "metricsExportBatchMaxDataPoints": Option<i32> = None, METRICS;
            "useSingleRocksDBForAllConfigs": Option<bool> = None, ROCKSDB;
            "enableLiteEventMode": Option<bool> = None, LITE_EVENTS;
            "liteEventCheckInterval": Option<i64> = None, LITE_EVENTS;
            "liteSubscriptionCheckInterval": Option<i64> = None, LITE_EVENTS;
            "persistConsumerOffsetIncrementally": Option<bool> = None, ROCKSDB;
            "enableLitePopLog": Option<bool> = None, STATS;
            "maxClientEventCount": Option<i32> = None, LITE_EVENTS;
            "liteEventFullDispatchDelayTime": Option<i64> = None, LITE_EVENTS;
            "liteEventFullDispatchDelayTimeForWildcardGroup": Option<i64> = None, LITE_EVENTS;
            "liteLagLatencyCollectEnable": Option<bool> = None, METRICS;
            "liteLagLatencyMetricsEnable": Option<bool> = None, METRICS;
            "liteLagCountMetricsEnable": Option<bool> = None, METRICS;
            "liteLagLatencyTopK": Option<i32> = None, METRICS;
            "timerWheelSnapshotFlush": Option<bool> = None, TIMERS;
            "timerWheelSnapshotIntervalMs": Option<i32> = None, TIMERS;
            "commitLogRecoverMaxNum": Option<i32> = None, OWN_STORE;
            "timerRocksDBEnable": Option<bool> = None, ROCKSDB;
            "timerRocksDBStopScan": Option<bool> = None, ROCKSDB;
            "timerRocksDBPrecisionMs": Option<i64> = None, ROCKSDB;
            "timerRocksDBRollMaxTps": Option<f64> = None, ROCKSDB;
            "timerRocksDBTimeExpiredMaxTps": Option<f64> = None, ROCKSDB;
            "timerRocksDBRollIntervalHours": Option<i32> = None, ROCKSDB;
            "timerRocksDBRollRangeHours": Option<i32> = None, ROCKSDB;
            "timerRecallToTimeWheelEnable": Option<bool> = None, ROCKSDB;
            "timerRecallToTimelineEnable": Option<bool> = None, ROCKSDB;
            "timerReputServiceCorePoolSize": Option<i32> = None, ROCKSDB;
            "timerReputServiceMaxPoolSize": Option<i32> = None, ROCKSDB;
            "timerReputServiceQueueCapacity": Option<i32> = None, ROCKSDB;
            "transRocksDBEnable": Option<bool> = None, ROCKSDB;
            "transWriteOriginTransHalfEnable": Option<bool> = None, ROCKSDB;
            "maxRocksDBIndexQueryDays": Option<i32> = None, ROCKSDB;
            "indexFileWriteEnable": Option<bool> = None, INDEX;
            "indexFileReadEnable": Option<bool> = None, INDEX;
            "iteratorWhenUseRocksdbConsumeQueue": Option<bool> = None, ROCKSDB;
            "checkCommitLogOffsetOnRecover": Option<bool> = None, OWN_STORE;
            "combineCQUseRocksdbForLmq": Option<bool> = None, ROCKSDB;
            "sharedByteBufferNum": Option<i32> = None, OWN_STORE;
            "useSeparateStorePathForRocksdbCQ": Option<bool> = None, ROCKSDB;
            "appendTopicForTimerDeleteKey": Option<bool> = None, RECALL_KEY;
            "liteEventCapacityCacheTtlMs": Option<i64> = None, LITE_EVENTS;
            "popOrderLockTimerTickMs": Option<i64> = None, POP;
            "popOrderLockTimerTicksPerWheel": Option<i32> = None, POP;
            "batchDeleteTopicMaxRate": Option<f64> = None, DELETE_RATE;
            "batchDeleteSubscriptionGroupMaxRate": Option<f64> = None, DELETE_RATE;
            "metricsExportBatchMaxConcurrent": Option<i32> = None, METRICS;
            "metricsExportBatchSplitEnabled": Option<bool> = None, METRICS;
            "metricsExportOtelMemoryMode": Option<String> = None, METRICS;
            "popRocksdbBlockCacheSize": Option<String> = None, ROCKSDB;
            "popRocksdbWriteBufferSize": Option<String> = None, ROCKSDB;
            "commercialBigCount": Option<i32> = None, OLDER;
            "commercialEnable": Option<bool> = None, OLDER;
            "commercialTimerCount": Option<i32> = None, OLDER;
            "commercialTransCount": Option<i32> = None, OLDER;
            // Reported all the same: mqadmin 4.9 exportConfigs fails without it.
            "filterServerNums": Option<i32> = Some(0), OLDER;
            "maxDelayTime": Option<i32> = None, OLDER;
            "isEnableBatchPush": Option<bool> = None, OLDER;
            "memTableFlushInterval": Option<i64> = None, OLDER;
            "checkTransactionMessageEnable": Option<bool> = None, OLDER;
        }
        aliases {
            "preferredLeaderIds" => "preferredLeaderId", "the name that the DLedger library uses";
            "destroyMappedFileIntervalForcibly" => "destroyMapedFileIntervalForcibly", "Apache's key is misspelled";
            "mapedFileSizeCommitLog" => "mappedFileSizeCommitLog", "its name in 4.4 and earlier";
            "mapedFileSizeConsumeQueue" => "mappedFileSizeConsumeQueue", "its name in 4.4 and earlier";
            "haSlaveFallbehindMax" => "haMaxGapNotInSync", "its name before 5.0";
        }
        important {
            "namesrvAddr"
            "listenPort"
            "brokerIP1"
            "recoverConcurrently"
            "autoCreateTopicEnable"
            "autoCreateSubscriptionGroup"
            "msgTraceTopicName"
            "traceTopicEnable"
            "rejectTransactionMessage"
            "fetchNameSrvAddrByDnsLookup"
            "fetchNamesrvAddrByAddressServer"
            "transactionTimeOut"
            "transactionCheckMax"
            "transactionCheckInterval"
            "aclEnable"
            "brokerName"
            "brokerClusterName"
            "brokerId"
            "storePathRootDir"
            "storePathCommitLog"
            "storePathDLedgerCommitLog"
            "storePathEpochFile"
            "storePathBrokerIdentity"
            "disappearTimeAfterStart"
            "storeType"
            "flushIntervalCommitLog"
            "commitIntervalCommitLog"
            "flushCommitLogTimed"
            "deleteWhen"
            "fileReservedTime"
            "deleteFileBatchMax"
            "maxTransferBytesOnMessageInMemory"
            "maxTransferCountOnMessageInMemory"
            "maxTransferBytesOnMessageInDisk"
            "maxTransferCountOnMessageInDisk"
            "accessMessageInMemoryMaxRatio"
            "messageIndexEnable"
            "messageIndexSafe"
            "haMasterAddress"
            "brokerRole"
            "flushDiskType"
            "cleanFileForciblyEnable"
            "transientStorePoolEnable"
            "dispatchFromSenderThread"
            "wakeCommitWhenPutMessage"
            "wakeFlushWhenPutMessage"
            "enableCleanExpiredOffset"
            "totalReplicas"
            "inSyncReplicas"
            "minInSyncReplicas"
            "allAckInSyncStateSet"
            "enableAutoInSyncReplicas"
            "haFlowControlEnable"
        }
    }
}
