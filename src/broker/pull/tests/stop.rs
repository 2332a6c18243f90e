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
        let fields = pull_fields("0", if has_offset { "3" } else { "2" });
        let held = client.queue(request::PULL_MESSAGE, &fields, "");
        client.set_queued_version(version);
        // Requests are handled in order, so the pull is held once this one is answered.
        client.join("c", "g", "T").await;
        let (_folder, answer) = tokio::join!(kit.stopped(), client.answer(held));
        assert_eq!(answer.code, code, "version {version}, offset: {has_offset}");
    }
}
