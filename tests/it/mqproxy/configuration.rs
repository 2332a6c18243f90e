//! `rmq-proxy.json`: where it is found, how it may be written, and what its keys do in both modes.

use std::fs;
use std::net::TcpListener;

use rmq_lite::config::proxy_file::{self, ProxyFile};

use super::{Cluster, Proxy, TOPIC, bounded, script};
use crate::cli::{Home, Started};
use crate::grpc_limits::client::{Code, Error, Grpc, MessageExt as _, message};

const LIMITS: &str =
    r#""enableTopicMessageTypeCheck": false, "maxMessageSize": 10, "maxDelayTimeMills": 60000"#;

fn read(text: &str) -> Result<(ProxyFile, Vec<String>), String> {
    let (file, mut warnings) = (tempfile::NamedTempFile::new().unwrap(), Vec::new());
    fs::write(file.path(), text).unwrap();
    let read = proxy_file::read(file.path(), &mut warnings).map_err(|cause| cause.to_string())?;
    Ok((read, warnings))
}

#[test]
fn file_is_read_as_leniently_as_by_fastjson() {
    let expected = ProxyFile { port: Some(18_081), cluster: Some("c'1".to_owned()), name_servers: None };
    for text in [
        "// ours\n{ /* port */ \"grpcServerPort\": 18081, // here\n \"rocketMQClusterName\": \"c'1\",\n}\n",
        r"{'grpcServerPort':'18081','rocketMQClusterName':'c\'1'}",
        r#"{grpcServerPort:18081L,,rocketMQClusterName:"\u0063\x271", namesrvAddr: null}"#,
        r#"{"grpc_server_port": 18081.0 "RocketMqClusterName": "c'1", "namesrvAddr": ""}"#,
        r#"{"grpcServerPort": "x", "grpcServerPort": "18,081", "rocketMQClusterName": "c'1", "maxMessageSize": 4e6}"#,
        "grpcServerPort: 18081\nrocketMQClusterName: c'1\n",
    ] {
        assert_eq!(read(text), Ok((expected.clone(), Vec::new())), "{text}");
    }
}

#[test]
fn mistakes_name_their_line() {
    let warnings = read("{\n\"grpcServerPrt\": 1,\n\"metricsLabel\": {\"a\": [1]}}").unwrap().1;
    assert!(
        warnings[0]
            .ends_with(":2: grpcServerPrt has no effect in rmq-lite; did you mean \"grpcServerPort\"?")
    );
    assert!(warnings[1].ends_with(":3: metricsLabel has no effect in rmq-lite"), "{warnings:?}");
    for (text, problem) in [
        ("{\n\"maxMessageSize\": \"4M\"}", "line 2: maxMessageSize is \"4M\""),
        ("{\n\"grpcServerPort\": 80.5}", "line 2: grpcServerPort is \"80.5\""),
        ("{\n\"tlsKeyPassword\" \"s3cret\"}", "line 2: expected a colon"),
        ("{\n“proxyMode”: “local”}", "line 2: expected a name in straight double quotes"),
        ("{\"proxyMode\": \"local\"\n", "line 2: expected `}`"),
    ] {
        let error = read(text).unwrap_err();
        assert!(error.contains(problem) && !error.contains("s3cret"), "{error}");
    }
}

/// Checks the three keys of [`LIMITS`], on a topic of the type NORMAL.
async fn assert_limits(client: &Grpc) {
    let code = async |message| match client.send(message).await {
        Ok(_) => Code::Ok,
        Err(Error::Status(code, _)) => code,
        Err(error) => panic!("{error:?}"),
    };
    let in_an_hour = rmq_lite::clock::Clock::new().now_ms() + 3_600_000;
    assert_eq!(code(message(TOPIC, "1", "small").fifo("g")).await, Code::Ok);
    assert_eq!(code(message(TOPIC, "2", "eleven bytes")).await, Code::MessageBodyTooLarge);
    assert_eq!(code(message(TOPIC, "3", "late").deliver_at(in_an_hour)).await, Code::IllegalDeliveryTime);
}

#[tokio::test]
async fn local_mode_in_the_default_file_starts_a_broker_with_its_limits() {
    bounded(async {
        let mut cluster = Cluster::new();
        let home = Home::new();
        fs::create_dir(home.path("conf")).unwrap();
        let namesrv = cluster.namesrv();
        let config =
            format!(r#"{{"proxyMode": "LOCAL", "grpcServerPort": 0, "namesrvAddr": "{namesrv}", {LIMITS}}}"#);
        fs::write(home.path("conf/rmq-proxy.json"), config).unwrap();
        let keys = "brokerName=inside\nbrokerIP1=127.0.0.1\nlistenPort=0\nstorePathRootDir=store\n";
        fs::write(home.path("conf/broker.conf"), keys).unwrap();
        cluster.masters.insert("inside", Started::of(script(&home, "mqproxy", &["--json"])));
        cluster.create("inside", TOPIC, " -a +message.type=NORMAL").await;
        assert_limits(&cluster.direct("inside").await).await;
        cluster.masters.clear();
        let proxy = Proxy::of(script(&home, "mqbroker", &["--enable-proxy"]));
        assert!(proxy.lines.iter().any(|line| line.starts_with("The broker[inside, ")), "{:?}", proxy.lines);
    })
    .await;
}

#[test]
fn flags_and_variables_choose_the_files() {
    let home = Home::new();
    for name in ["rocketmq", "proxy", "named"] {
        fs::create_dir_all(home.path(&format!("{name}/conf"))).unwrap();
        fs::write(home.path(&format!("{name}/conf/broker.conf")), format!("brokerName={name}\n")).unwrap();
        fs::write(home.path(&format!("{name}/conf/rmq-proxy.json")), "{proxyMode: 'local'}").unwrap();
    }
    fs::write(home.path("own.json"), "{proxyMode: 'cluster', brokerConfigPath: 'named/conf/broker.conf'}")
        .unwrap();
    let option = [("JAVA_OPT_EXT", "-Xmx1g -Dcom.rocketmq.proxy.configPath=own.json")];
    for (variables, line, expected) in [
        (&[][..], "-p", "rocketmq"),
        (&[("RMQ_PROXY_HOME", "proxy")], "-p", "proxy"),
        (&[], "-p -pm local -pc own.json", "named"),
        (&option, "-p -pm local", "named"),
        (&option, "-p -pm local -bc proxy/conf/broker.conf", "proxy"),
    ] {
        let mut command = script(&home, "mqproxy", &line.split(' ').collect::<Vec<_>>());
        // A proxy in cluster mode would not end; this flag makes it fail.
        command.args(["--trusted-proxy", "127.0.0.1"]).env("ROCKETMQ_HOME", "rocketmq");
        let printed =
            String::from_utf8(command.envs(variables.iter().copied()).output().unwrap().stdout).unwrap();
        assert!(printed.lines().any(|it| it == format!("brokerName={expected}")), "{variables:?} {line}");
    }
    let error =
        script(&home, "mqproxy", &["-pm", "locale", "--trusted-proxy", "127.0.0.1"]).output().unwrap().stderr;
    assert!(String::from_utf8(error).unwrap().contains("\"locale\" is unknown; use local or cluster"));
}

#[tokio::test]
async fn cluster_mode_applies_the_limits_whatever_the_client_says() {
    bounded(async {
        let mut cluster = Cluster::new();
        cluster.start("a", &[]);
        cluster.create("a", TOPIC, " -a +message.type=NORMAL").await;
        fs::write(cluster.home.path("limits.json"), format!("{{{LIMITS}, \"traceOn\": true}}")).unwrap();
        let proxy = cluster.proxy(&["-pc", "limits.json"]);
        let mut client = proxy.client().await;
        client.headers.push(("x-rmq-lite-limits", "maxMessageSize=1000".to_owned()));
        assert_limits(&client).await;
        assert!(proxy.log().contains("limits.json:1: traceOn has no effect"));
    })
    .await;
}

#[test]
fn taken_remoting_port_is_reported() {
    let (home, taken) = (Home::new(), TcpListener::bind("127.0.0.1:0").unwrap());
    let key = format!("remotingListenPort={}", taken.local_addr().unwrap().port());
    let output = script(&home, "mqproxy", &["--grpc-port", "0", "--set", &key]).output().unwrap();
    let error = String::from_utf8(output.stderr).unwrap();
    let expected = format!("cannot listen on {} for remoting clients", taken.local_addr().unwrap());
    assert!(error.contains(&expected) && error.contains("another port with remotingListenPort"), "{error}");
    assert_eq!(output.status.code(), Some(1));
}
