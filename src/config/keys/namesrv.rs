//! The NameServer's keys: one line per key of NamesrvConfig and NettyServerConfig of 5.3.3. The form of the lines
//! is explained in `broker.rs`.

use super::broker::{NETTY, PLACES, QUEUES, THREADS};
use super::table::key_table;
use super::{Effect, Limit};

const WORKS: Effect = Effect::Works;
const CONTROLLER: &str = "controller mode is not supported";
const LABEL: &str = "this label is not used";

const POSITIVE: Limit = Limit::Range(1, i32::MAX as i64);
const NOT_EMPTY: Limit = Limit::Rule("a non-empty string", |text| !text.is_empty());

key_table! {
    /// Every configuration key of a NameServer with its value.
    pub struct NamesrvKeys |machine| {
        fields {
            listen_port: i32 = 9_876, limit Limit::Range(0, 65_535), "listenPort", restart, WORKS, "port for brokers and clients; 0 picks a free port";
            bind_address: String = "0.0.0.0".into(), limit NOT_EMPTY, "bindAddress", restart, WORKS, "address to listen on; `rmq-lite start` defaults to 127.0.0.1";
            kv_config_path: String = machine.under_home("namesrv/kvConfig.json"), limit NOT_EMPTY, "kvConfigPath", restart, WORKS, "path of the key-value configuration file; `rmq-lite start` defaults to a location in its data directory";
            config_store_path: String = machine.under_home("namesrv/namesrv.properties"), limit NOT_EMPTY, "configStorePath", restart, WORKS, "file that configuration updates are written to; the file given with `-c`, if any";
            config_black_list: String = "configBlackList;configStorePath;kvConfigPath".into(), "configBlackList", restart, WORKS, "keys that UPDATE_NAMESRV_CONFIG cannot change, separated by `;`";
            order_message_enable: bool = false, "orderMessageEnable", live, WORKS, "adds a topic's ordered-message configuration to its routes";
            return_order_topic_config_to_broker: bool = true, "returnOrderTopicConfigToBroker", live, WORKS, "returns the ordered-message configuration of all topics in registration responses";
            scan_not_active_broker_interval: i64 = 5_000, limit Limit::Range(1, i64::MAX), "scanNotActiveBrokerInterval", restart, WORKS, "milliseconds between scans for inactive brokers";
            enable_all_topic_list: bool = true, "enableAllTopicList", live, WORKS, "allows requests for the list of all topics";
            enable_topic_list: bool = true, "enableTopicList", live, WORKS, "allows requests for the topics of one cluster or kind";
            need_wait_for_service: bool = false, "needWaitForService", live, WORKS, "rejects route requests for waitSecondsForService after startup";
            wait_seconds_for_service: i32 = 45, limit Limit::Range(0, i32::MAX as i64), "waitSecondsForService", live, WORKS, "seconds after startup during which route requests are rejected";
            delete_topic_with_broker_registration: bool = false, "deleteTopicWithBrokerRegistration", live, WORKS, "removes topics that are missing from a broker's registration";
            support_acting_master: bool = false, "supportActingMaster", live, WORKS, "lists a slave as the master in routes while the master is down";
            notify_min_broker_id_changed: bool = false, "notifyMinBrokerIdChanged", live, WORKS, "notifies brokers when the minimum broker ID of their group changes";
            server_channel_max_idle_time_seconds: i32 = 120, limit POSITIVE, "serverChannelMaxIdleTimeSeconds", restart, WORKS, "seconds without traffic before a connection is closed";
            server_socket_backlog: i32 = 1_024, limit POSITIVE, "serverSocketBacklog", restart, WORKS, "maximum number of connections waiting to be accepted";
        }
        named {}
        texts {
            "serverWorkerThreads": i32 = 8, THREADS;
            "serverCallbackExecutorThreads": i32 = 0, THREADS;
            "serverSelectorThreads": i32 = 3, THREADS;
            "serverOnewaySemaphoreValue": i32 = 256, QUEUES;
            "serverAsyncSemaphoreValue": i32 = 64, QUEUES;
            "serverSocketSndBufSize": i32 = 0, NETTY;
            "serverSocketRcvBufSize": i32 = 0, NETTY;
            "writeBufferHighWaterMark": i32 = 0, NETTY;
            "writeBufferLowWaterMark": i32 = 0, NETTY;
            "serverNettyWorkerGroupEnable": bool = true, NETTY;
            "serverPooledByteBufAllocatorEnable": bool = true, NETTY;
            "enableShutdownGracefully": bool = false, NETTY;
            "shutdownWaitTimeSeconds": i32 = 30, NETTY;
            "useEpollNativeSelector": bool = false, NETTY;
            "rocketmqHome": Option<String> = None, PLACES;
            "productEnvName": String = "center".into(), LABEL;
            "clusterTest": bool = false, LABEL;
            "clientRequestThreadPoolNums": i32 = 8, THREADS;
            "defaultThreadPoolNums": i32 = 16, THREADS;
            "clientRequestThreadPoolQueueCapacity": i32 = 50_000, QUEUES;
            "defaultThreadPoolQueueCapacity": i32 = 10_000, QUEUES;
            "unRegisterBrokerQueueCapacity": i32 = 3000, QUEUES;
            "enableControllerInNamesrv": bool = false, CONTROLLER;
        }
        aliases {}
        important {}
    }
}
