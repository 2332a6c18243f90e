use rocketmq::conf::{ClientOption, ProducerOption, SimpleConsumerOption};
use rocketmq::model::common::{FilterExpression, FilterType};
use rocketmq::model::message::MessageBuilder;
use rocketmq::{Producer, SimpleConsumer};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut server = ClientOption::default();
    server.set_access_url(std::env::var("ROCKETMQ_ENDPOINTS").unwrap_or("127.0.0.1:8081".into()));

    let mut producer = Producer::new(ProducerOption::default(), server.clone())?;
    producer.start().await?;
    let message = MessageBuilder::builder().set_topic("sales").set_body(b"order 1".to_vec()).build()?;
    producer.send(message).await?;

    let mut billing = SimpleConsumerOption::default();
    billing.set_consumer_group("billing");
    let mut consumer = SimpleConsumer::new(billing, server)?;
    consumer.start().await?;
    for message in consumer.receive("sales", &FilterExpression::new(FilterType::Tag, "*")).await? {
        println!("received {}", String::from_utf8_lossy(message.body()));
        consumer.ack(&message).await?;
    }
    producer.shutdown().await?;
    consumer.shutdown().await?;
    Ok(())
}
