//! Pulls that are held when their broker stops.

use super::*;

#[tokio::test]
async fn only_an_older_client_with_an_offset_gets_an_error() {
    for (version, has_offset, code) in [
        (V5_0_0 - 1, true, response::SERVICE_NOT_AVAILABLE),
        (V5_0_0 - 1, false, response::PULL_NOT_FOUND),
        (V5_0_0, true, response::PULL_NOT_FOUND),
    ] {
        let (kit, mut client) = start().await;
        client.join("c", "g", "T").await;
        let fields = [
            ("consumerGroup", "g"),
            ("topic", "T"),
            ("queueId", "0"),
            ("queueOffset", "0"),
            ("maxMsgNums", "32"),
            ("sysFlag", if has_offset { "3" } else { "2" }),
            ("commitOffset", "0"),
            ("suspendTimeoutMillis", "600000"),
            ("subVersion", "1"),
        ];
        let held = client.queue(request::PULL_MESSAGE, &fields, "");
        client.set_queued_version(version);
        // Requests are handled in order, so the pull is held once this one is answered.
        client.join("c", "g", "T").await;
        let (_folder, answer) = tokio::join!(kit.stopped(), client.answer(held));
        assert_eq!(answer.code, code, "version {version}, offset: {has_offset}");
    }
}
