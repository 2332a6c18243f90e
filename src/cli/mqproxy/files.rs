//! Completes the command line of Apache's proxy from its default files. Mirrors `ProxyStartup.initConfiguration`.

use std::path::PathBuf;

use crate::cli::args::BrokerArgs;
use crate::config::proxy_file::{self, Mode, ProxyConfig, system_property};

/// Adds the configuration file and its mode. In local mode it also adds the broker's file and the NameServers, and sets
/// `enable_proxy`.
///
/// Apache fails without its default files; here they are optional. A file that cannot be read is reported when the server starts.
pub(in crate::cli) fn with_proxy_files(mut args: BrokerArgs) -> BrokerArgs {
    let in_home = |name| Some(proxy_file::home()?.join("conf").join(name)).filter(|path| path.is_file());
    let given = |text: &String| !text.trim().is_empty();
    args.proxy_config = args
        .proxy_config
        .or_else(|| system_property("com.rocketmq.proxy.configPath").map(PathBuf::from))
        .or_else(|| in_home("rmq-proxy.json"));
    let read = |path| ProxyConfig::read(path, Mode::Local, &mut Vec::new()).ok();
    let config = args.proxy_config.as_deref().and_then(read).unwrap_or_default();
    args.proxy_mode = args.proxy_mode.filter(given).or(config.mode.filter(|_| !args.enable_proxy));
    args.enable_proxy = match args.proxy_mode.as_deref().map(Mode::parse) {
        Some(mode) => mode == Ok(Mode::Local),
        None => args.enable_proxy,
    };
    args.namesrv_addr = args
        .namesrv_addr
        .filter(given)
        .or(config.file.name_servers)
        .or_else(|| system_property("rocketmq.namesrv.addr"));
    if args.enable_proxy {
        args.proxy_mode = None;
        args.config = args.config.or(config.broker_config).or_else(|| in_home("broker.conf"));
    }
    args
}
