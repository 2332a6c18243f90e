//! The limits of injected faults.

use rmq_lite::faults::{Event, Fault, FaultPoint, Faults, Mishap};

use super::{post, refusal};
use crate::web::rig;

#[tokio::test]
async fn the_number_of_faults_is_limited() {
    let rig = rig().await;
    for number in 1..1_000 {
        rig.server.faults().order(Fault { name: number.to_string(), ..Fault::at(FaultPoint::SlaveAck) });
    }
    post(&rig, "/faults", "{name: last, then: {lose: true}}").await;
    let further = "{name: further, then: {lose: true}}";
    assert_eq!(refusal(&rig, "/faults", further).await, "a server has at most 1000 faults; remove one first");
    // A replacement needs no room.
    post(&rig, "/faults", "{name: last, then: {no_answer: true}}").await;
    assert_eq!(rig.server.faults().all().len(), 1_000);
    assert!(rig.server.faults().remove("1"));
    post(&rig, "/faults", further).await;
    rig.server.stop().await;
}

#[tokio::test]
async fn the_duplicates_of_all_faults_are_limited() {
    let rig = rig().await;
    for name in (0..10).chain([0]) {
        post(&rig, "/faults", format!("name: {name}\nthen:\n  duplicate: 100")).await;
    }
    let detail = refusal(&rig, "/faults", "{name: further, then: {duplicate: 1}}").await;
    assert!(detail.contains("add up to at most 1000"), "{detail}");
    post(&rig, "/faults", "{name: further, then: {lose: true}}").await;
    rig.server.stop().await;
}

#[test]
fn a_hit_keeps_only_the_start_of_long_names() {
    let (faults, long) = (Faults::default(), "订".repeat(10_000));
    faults.order(Fault::at(FaultPoint::Request(Mishap::NoAnswer)));
    faults.mishaps(&Event { topic: Some(&long), client: Some(&long), ..Event::default() });
    let hit = faults.all()[0].last_hits[0].clone();
    assert_eq!((hit.topic.unwrap().len(), hit.client.unwrap().len()), (1_023, 1_023));
}
