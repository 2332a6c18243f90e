//! Command lines that compose files and tutorials give to Apache's scripts.

use crate::cli::Home;

/// Returns a home in which the executable has the names of Apache's scripts.
fn home_with_scripts() -> Home {
    let home = Home::new();
    for name in ["mqbroker", "mqnamesrv", "mqadmin"] {
        std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_rmq-lite"), home.path(name)).unwrap();
    }
    home
}

#[test]
fn a_word_that_is_no_option_is_ignored_with_a_warning() {
    let printed = home_with_scripts().says("~/mqbroker '-n a:1' autoCreateTopicEnable=false -p 2>&1");
    assert!(
        printed.contains("\nnamesrvAddr=a:1\n") && printed.contains("\nautoCreateTopicEnable=true\n"),
        "{printed}"
    );
    assert!(printed.contains("\"autoCreateTopicEnable=…\" is ignored"), "{printed}");
}

#[test]
fn mqadmin_takes_options_as_apache_does() {
    let home = home_with_scripts();
    let server = home.start(&["--log", "off"]);
    let namesrv = server.text("namesrv");
    let printed = home.says(&format!(
        "~/mqadmin updatetopic -namesrvAddr '\"{namesrv}\"' --cluster=DefaultCluster -t a -t b extra 2>&1"
    ));
    assert!(
        printed.contains("topicName=a,") && printed.contains("`--topic` is given more than once"),
        "{printed}"
    );
    assert!(home.refuses("~/mqadmin topicList --nothing").contains("--nothing"));
}

#[test]
fn a_sync_master_without_a_slave_warns() {
    for (flags, warns) in [(&[][..], true), (&["--slave"], false), (&["--set", "inSyncReplicas=1"], false)] {
        let home = Home::new();
        let (_, _, log) = home.start(&[&["--set", "brokerRole=SYNC_MASTER"], flags].concat()).terminate();
        assert_eq!(log.contains("instead of SEND_OK"), warns, "{flags:?}: {log}");
    }
}
