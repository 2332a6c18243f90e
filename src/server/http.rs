//! Untyped requests to the HTTP API, for callers that do not use `rmq_lite_client::http` yet.

use rmq_lite_client::http;
use serde_json::Value;

pub(crate) async fn ask(web: &str, path: &str, body: Option<&Value>) -> anyhow::Result<Value> {
    Ok(match body {
        Some(body) => http::post(web, path, body).await?,
        None => http::get(web, path).await?,
    })
}
