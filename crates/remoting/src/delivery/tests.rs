//! When a consumer goes first, and that its producer gets a response in any case.

use std::io::{ErrorKind, Write as _};
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use rmq_lite_protocol::wire::command::{Reply, Request};
use rmq_lite_protocol::wire::fields::NoHeader;
use rmq_lite_system::lifecycle::Lifecycle;
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;

use super::*;
use crate::client::Client;
use crate::routes::Lane;
use crate::{Answer, Call, Listener, Outcome, Peer, Routes, Service};

const SEND: i32 = 1;
const PULL: i32 = 2;
const LIMIT: Duration = Duration::from_secs(10);

/// Every send reports a woken consumer. A woken pull responds with what the producer has received by then.
struct Queue {
    producer: std::net::TcpStream,
    pulling: Notify,
    arrived: Notify,
}

impl Service for Queue {
    fn disconnected(&self, _: &Arc<Peer>) {}
}

fn send(queue: &Arc<Queue>, _: Call<NoHeader>) -> Answer {
    note_woken_consumer();
    queue.arrived.notify_one();
    Ok(Reply::success())
}

fn pull(queue: &Arc<Queue>, _: Call<NoHeader>) -> Outcome {
    let queue = queue.clone();
    Outcome::later(async move {
        queue.pulling.notify_one();
        queue.arrived.notified().await;
        let is_first = queue.producer.peek(&mut [0]).is_err_and(|it| it.kind() == ErrorKind::WouldBlock);
        Ok(Reply::success().remark(if is_first { "nothing" } else { "its response" }))
    })
}

async fn start() -> (Arc<Queue>, Listener, Lifecycle) {
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let producer = std::net::TcpStream::connect(socket.local_addr().unwrap()).unwrap();
    producer.set_nonblocking(true).unwrap();
    let queue = Arc::new(Queue { producer, pulling: Notify::new(), arrived: Notify::new() });
    let routes = Arc::new(Routes::new().on(SEND, Lane::Write, send).on(PULL, Lane::Read, pull));
    let life = Lifecycle::new();
    let listener = Listener::serve(socket, routes, queue.clone(), Clock::new(), 12 * LIMIT, &life).unwrap();
    (queue, listener, life)
}

impl Queue {
    fn write_send(&self) {
        let mut frame = BytesMut::new();
        Request::new(SEND, &NoHeader).encode(1, false, &mut frame);
        (&self.producer).write_all(&frame).unwrap();
    }

    async fn read_response(&self) {
        let mut producer = TcpStream::from_std(self.producer.try_clone().unwrap()).unwrap();
        tokio::time::timeout(LIMIT, producer.read_u32()).await.expect("the send has no response").unwrap();
    }
}

#[tokio::test]
async fn a_waiting_consumer_is_served_before_the_producer() {
    let (queue, listener, life) = start().await;
    let consumer = Client::connect(listener.address(), &Clock::new(), &life).await.unwrap();
    let sending = async {
        queue.pulling.notified().await;
        queue.write_send();
    };
    let (pulled, ()) = tokio::join!(consumer.call(Request::new(PULL, &NoHeader), LIMIT), sending);
    assert_eq!(pulled.unwrap().remark.as_deref(), Some("nothing"));
    queue.read_response().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_producer_gets_its_response_although_no_consumer_runs() {
    let (queue, _listener, _life) = start().await;
    queue.write_send();
    queue.read_response().await;
}

#[tokio::test(start_paused = true)]
async fn a_consumer_goes_first_only_after_a_pause() {
    let mut order = DeliveryOrder::new(Clock::new());
    for (pause_us, goes_first) in [(0, true), (0, false), (499, false), (499, false), (500, true)] {
        tokio::time::advance(Duration::from_micros(pause_us)).await;
        assert_eq!(order.watch(note_woken_consumer).1, goes_first, "after {pause_us} µs");
    }
}

#[tokio::test]
async fn a_consumer_that_another_task_woke_does_not_count() {
    note_woken_consumer();
    assert!(!DeliveryOrder::new(Clock::new()).watch(|| ()).1);
}
