//! The banner's lines about access control. The banner is often a container's log, so they never have a secret.

use rmq_lite_acl::{Acl, Origin, Protection};

use crate::escape::{self, shell_word};

/// Most users that one note names.
const NAMES_MAX: usize = 5;

/// Returns what clients need to sign in, and notes about users who cannot work yet.
pub(super) fn advice(acl: &Acl, has_grpc: bool) -> Vec<String> {
    if acl.protection() != Protection::On {
        return Vec::new();
    }
    let (settings, users) = (acl.settings(), acl.users());
    let (name, intro) = match settings.flag_users.first() {
        Some(user) => {
            let name = escape::line(&user.access_key);
            let is_super = acl.user(&user.access_key).is_some_and(|(user, _)| user.is_super());
            let rank = if is_super { ", a Super user" } else { "" };
            let intro = format!(
                "Clients sign in as \"{name}\"{rank}. SECRET is the one given with `--user`; `rmq-lite env` prints it."
            );
            (serde_json::Value::from(&*name).to_string(), intro)
        }
        None => (
            "NAME".to_owned(),
            "Clients sign in with a user's NAME and its password as the SECRET.".to_owned(),
        ),
    };
    let mut lines = vec![
        format!("  {intro}"),
        format!(
            "    Java     new DefaultMQProducer(group, new AclClientRPCHook(new SessionCredentials({name}, SECRET)))"
        ),
    ];
    if has_grpc {
        lines.push(format!(
            "    gRPC     builder.setCredentialProvider(new StaticSessionCredentialsProvider({name}, SECRET))"
        ));
    }
    lines.push(format!("    mqadmin  conf/tools.yml: {{accessKey: {name}, secretKey: SECRET}}"));

    let is_flag_user = |name: &str| settings.flag_users.iter().any(|user| user.access_key == name);
    let powerless = users.iter().map(|(user, _)| user).filter(|user| {
        settings.authorizes && is_flag_user(&user.name) && !user.is_super() && user.policies.is_empty()
    });
    let powerless: Vec<_> = powerless.map(|user| &*user.name).collect();
    if let Some(first) = powerless.first() {
        lines.push(format!(
            "  {} no policy yet, and can neither send nor consume. Add one in `--acl FILE`, or with",
            subject(&powerless)
        ));
        lines.push(format!(
            "    rmq-lite mqadmin createAcl -c {} -s {} -r 'Topic:*,Group:*' -a Pub,Sub -d Allow",
            shell_word(&settings.cluster),
            shell_word(&format!("User:{first}"))
        ));
    }
    let locked_out =
        users.iter().filter(|(user, origin)| user.password.is_none() && *origin != Origin::Stored);
    let locked_out: Vec<_> = locked_out.map(|(user, _)| &*user.name).collect();
    if !locked_out.is_empty() {
        lines.push(format!(
            "  {} no password, and cannot sign in. Set one in the ACL file, or with `--user NAME:SECRET`.",
            subject(&locked_out)
        ));
    }
    lines
}

/// Returns `User "a" has` or `Users "a", "b" have`.
fn subject(names: &[&str]) -> String {
    let quoted: Vec<_> =
        names.iter().take(NAMES_MAX).map(|name| format!("\"{}\"", escape::line(name))).collect();
    match names.len() {
        1 => format!("User {} has", quoted[0]),
        count if count <= NAMES_MAX => format!("Users {} have", quoted.join(", ")),
        count => format!("Users {} and {} more have", quoted.join(", "), count - NAMES_MAX),
    }
}
