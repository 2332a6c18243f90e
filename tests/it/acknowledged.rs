//! An acknowledged message can be read at once, while other clients send too.

use futures_util::future::join_all;
use rmq_lite::remoting::client::Client;

use crate::ha::{self, Group, bodies};
use crate::kit::{pull_request, send_request};

/// Sends to a queue that nobody else uses, and pulls each message without waiting.
async fn send_and_pull(client: Client, topic: String) {
    for offset in 0..100 {
        let body = offset.to_string();
        assert_eq!(ha::call(&client, send_request(&topic, 0, "").with_body(body.clone())).await.code, 0);
        assert_eq!(bodies(&ha::call(&client, pull_request(&topic, 0, offset, "*", 0)).await), [body]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 8)]
async fn a_pull_finds_the_message_that_was_just_acknowledged() {
    for flush in ["ASYNC_FLUSH", "SYNC_FLUSH"] {
        let group = Group::start().await;
        let master =
            group.broker("master", 0, &[("flushDiskType", flush), ("syncFlushTimeout", "600000")]).await;
        let mut clients = Vec::new();
        for number in 0..16 {
            clients.push(send_and_pull(group.client(&master).await, format!("T{number}")));
        }
        join_all(clients).await;
        master.stop().await;
    }
}
