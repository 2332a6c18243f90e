//! `acl explain`: asks an ACL file, the HTTP API of rmq-lite, or the brokers of any cluster, and prints the explanation.

use std::fmt::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context as _, anyhow, bail};
use clap::Args;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use rmq_lite_acl::User;
use rmq_lite_acl::explain::{Explanation, Question, Rule, Skip, not_authorizing};
use rmq_lite_acl::user::UserType;
use rmq_lite_acl::wire::{AclInfo, UserInfo};
use rmq_lite_client::{Cluster, http};
use rmq_lite_protocol::wire::body::kv::KVTable;
use rmq_lite_protocol::wire::code::request;
use rmq_lite_protocol::wire::command::Request;
use rmq_lite_protocol::wire::fastjson;
use rmq_lite_protocol::wire::fields::{FieldText, NoHeader};
use rmq_lite_text::{coded, escape};
use serde::de::DeserializeOwned;

use crate::Target;

/// An entry of the runtime information that only rmq-lite has.
const OWN_RUNTIME_KEY: &str = "clockSkewMs";
/// The entry in which rmq-lite describes its access control; flags turn that on without changing the configuration.
const ACL_SUMMARY_KEY: &str = "aclSummary";

/// The flags of `acl explain`.
#[derive(Clone, Debug, Args)]
pub struct ExplainArgs {
    /// The user's name, which is its access key
    #[arg(value_name = "USER")]
    subject: String,
    /// Topic:NAME, Group:NAME or Cluster:NAME
    resource: String,
    /// Pub, Sub, Create, Update, Delete, Get or List
    action: String,
    /// The client's IP address
    #[arg(long, value_name = "IP", default_value = "127.0.0.1")]
    from: String,
    /// Use this ACL file or plain_acl.yml; needs no server
    #[arg(long, value_name = "FILE", conflicts_with_all = ["namesrv", "web", "name", "data_dir"])]
    #[allow(clippy::doc_markdown)] // the text of `--help`
    acl: Option<PathBuf>,
    /// Print JSON, in the format of the HTTP API
    #[arg(long)]
    json: bool,
}

pub(super) async fn explain(args: ExplainArgs, target: &dyn Target) -> anyhow::Result<ExitCode> {
    let question = Question::parse(&args.subject, &args.resource, &args.action, Some(&args.from))?;
    let explanation = if let Some(path) = &args.acl {
        Explanation::by_file(path, &question).map_err(|problem| anyhow!(problem))?
    } else {
        let name_servers = target.name_servers().await?;
        match by_http(target.web_beside(&name_servers), &args).await? {
            Some(explanation) => explanation,
            None => by_brokers(&Cluster::behind(&name_servers), &question).await?,
        }
    };
    if args.json {
        println!("{}", serde_json::to_string(&explanation)?);
    } else {
        print!("{}", text(&explanation));
    }
    Ok(if explanation.allowed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Returns `None` without an HTTP API that has the operation; that of `console -n` lacks it.
async fn by_http(web: Option<String>, args: &ExplainArgs) -> anyhow::Result<Option<Explanation>> {
    let Some(web) = web else { return Ok(None) };
    let [user, resource, action, from] = [&args.subject, &args.resource, &args.action, &args.from]
        .map(|text| utf8_percent_encode(text, NON_ALPHANUMERIC));
    let path = format!("/api/v1/acl/explain?user={user}&resource={resource}&action={action}&from={from}");
    match http::get(&web, &path).await {
        Err(http::Error::Rejected { status, .. }) if status == 404 => Ok(None),
        explanation => Ok(Some(explanation?)),
    }
}

/// Each broker has its own users. Explains by the first master that denies, or else by the first one.
async fn by_brokers(cluster: &Cluster, question: &Question) -> anyhow::Result<Explanation> {
    let mut all = Vec::new();
    for broker in cluster.brokers().await?.broker_addr_table.into_values() {
        if let Some(address) = broker.broker_addrs.get(&0) {
            all.push((by_broker(cluster, address, &broker.cluster, question).await?, broker.broker_name));
        }
    }
    let Some((explanation, broker)) = all.iter().min_by_key(|(explanation, _)| explanation.allowed) else {
        bail!("no master is running; start the master first");
    };
    let mut explanation = explanation.clone();
    if let Some((_, other)) = all.iter().find(|(other, _)| other.allowed != explanation.allowed) {
        explanation.notes.push(coded!(
            "acl-note-brokers-differ",
            "this is the decision of broker \"{broker}\", but broker \"{other}\" allows it; compare them with `mqadmin getAcl`",
            broker,
            other
        ));
    }
    Ok(explanation)
}

async fn by_broker(
    cluster: &Cluster,
    address: &str,
    cluster_name: &str,
    question: &Question,
) -> anyhow::Result<Explanation> {
    let runtime: KVTable = cluster.read(address, request::GET_BROKER_RUNTIME_INFO, &NoHeader).await?;
    let user = user(cluster, address, &question.user).await.with_context(|| {
        format!("cannot read user \"{}\" from the broker at {address}, which needs ACL 2.0", question.user)
    })?;
    let mut explanation = Explanation::by_user(user, cluster_name, question);
    explanation.applied = if runtime.table.contains_key(OWN_RUNTIME_KEY) {
        explanation.notes.push(coded!(
            "acl-note-without-http",
            "a file's policies appear as stored, and a 4.x account as its nearest policies; for the exact rules, select the server with --web"
        ));
        runtime
            .table
            .get(ACL_SUMMARY_KEY)
            .is_some_and(|it| it.starts_with("on,") && !it.contains("not applied"))
    } else {
        let config = cluster.ask(address, Request::new(request::GET_BROKER_CONFIG, &NoHeader)).await?.body;
        String::from_utf8_lossy(&config).lines().any(|line| line == "authorizationEnabled=true")
    };
    if !explanation.applied {
        explanation.notes.insert(0, not_authorizing());
    }
    Ok(explanation)
}

async fn user(cluster: &Cluster, address: &str, name: &str) -> anyhow::Result<Option<User>> {
    let info = read::<UserInfo>(cluster, address, request::AUTH_GET_USER, ("username", name)).await?;
    let Some(info) = info else { return Ok(None) };
    let subject = format!("User:{name}");
    let acl = read::<AclInfo>(cluster, address, request::AUTH_GET_ACL, ("subject", &subject)).await?;
    let unreadable = |rejection: rmq_lite_acl::manage::Rejection| anyhow!(rejection.response().1);
    let mut user = User::new(name, None, info.parsed_type().unwrap_or(UserType::Normal));
    user.enabled = info.parsed_status().map_err(unreadable)?.unwrap_or(true);
    if let Some(acl) = acl.filter(|acl| acl.policies.iter().any(|policy| !policy.entries.is_empty())) {
        user.merge(acl.parsed_policies().map_err(unreadable)?);
    }
    Ok(Some(user))
}

/// Returns the body of the response, if it has one.
async fn read<T: DeserializeOwned>(
    cluster: &Cluster,
    address: &str,
    code: i32,
    (field, value): (&'static str, &str),
) -> anyhow::Result<Option<T>> {
    let mut request = Request::new(code, &NoHeader);
    request.fields.push(field, FieldText::Text(value));
    let body = cluster.ask(address, request).await?.body;
    // The parser's message may quote a password.
    let parse =
        || fastjson::from_slice(&body).map_err(|_| anyhow!("cannot decode the response to request {code}"));
    (!body.is_empty()).then(parse).transpose()
}

fn text(explanation: &Explanation) -> String {
    let mut text = format!("{}\n", escape::line(explanation.summary.as_str()));
    let mut row = |label: &str, value: &str| {
        let _ = writeln!(text, "  {:<9}{}", format!("{label}:"), escape::line(value));
    };
    let placed = |rule: &Rule| match &rule.file {
        Some(file) => format!("{} (in {file})", rule.text),
        None => format!("{} (stored in the broker)", rule.text),
    };
    if let Some(rule) = &explanation.deciding {
        row("decides", &placed(rule));
    }
    for skipped in &explanation.skipped {
        let why = match skipped.why {
            Skip::LessSpecific => "it also matches, but is less specific",
            Skip::OtherAction => "it is for other actions",
            Skip::OtherAddress => "it is for other addresses",
        };
        row("skipped", &format!("{}: {why}", placed(&skipped.rule)));
    }
    if let Some(remedy) = &explanation.remedy {
        row("fix", remedy.as_str());
    }
    for note in &explanation.notes {
        row("note", note.as_str());
    }
    text
}
