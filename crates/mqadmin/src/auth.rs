//! The commands of `mqadmin` about users and their policies (ACL 2.0). Mirrors `tools/command/auth`.
//!
//! With `-c`, a change goes to slaves too, because Apache's do not copy users from their master.

use std::fmt::Display;

use anyhow::{Context as _, ensure};
use rmq_lite_acl::Secret;
use rmq_lite_acl::wire::{AclInfo, PolicyEntryInfo, PolicyInfo, UserInfo};
use rmq_lite_protocol::wire::code::request;
use rmq_lite_protocol::wire::command::Request;
use rmq_lite_protocol::wire::fastjson;
use rmq_lite_protocol::wire::fields::FieldList;
use rmq_lite_terminal::print_line;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Command;
use super::flags::Kind::Text;
use super::flags::{Flag, ON_BROKER, ON_CLUSTER, flag};
use super::java::{Layout, nullable};
use super::tool::Tool;

const USERNAME: Flag = flag('u', "username", Text, "The user's name").required();
const PASSWORD: Flag = flag('p', "password", Text, "The password, which clients use as their secret key");
const USER_TYPE: Flag = flag('t', "userType", Text, "Super or Normal");
const SUBJECT: Flag = flag('s', "subject", Text, "The user, as User:NAME").required();
const FROM: Flag = flag('f', "fromBroker", Text, "The broker to copy from, host:port").required();
const TO: Flag = flag('t', "toBroker", Text, "The broker to copy to, host:port").required();
const POLICY: &[Flag] = &[
    ON_BROKER,
    ON_CLUSTER,
    SUBJECT,
    flag('r', "resources", Text, "Resources, separated by commas, such as Topic:orders,Group:billing*")
        .required(),
    flag(
        'a',
        "actions",
        Text,
        "Actions, separated by commas: Pub, Sub, Create, Update, Delete, Get, List or All",
    )
    .required(),
    flag('d', "decision", Text, "Allow or Deny").required(),
    flag('i', "sourceIp", Text, "Client addresses or CIDR ranges, separated by commas"),
];

pub(super) const COMMANDS: &[Command] = &[
    Command {
        name: "createUser",
        about: "Create a user",
        example: "-c DefaultCluster -u shop -p secret",
        flags: &[ON_BROKER, ON_CLUSTER, USERNAME, PASSWORD.required(), USER_TYPE],
        run: |tool| Box::pin(create_user(tool)),
    },
    Command {
        name: "updateUser",
        about: "Change a user's password, type or status",
        example: "-c DefaultCluster -u shop -s disable",
        flags: &[
            ON_BROKER,
            ON_CLUSTER,
            USERNAME,
            PASSWORD,
            USER_TYPE,
            flag('s', "userStatus", Text, "enable or disable"),
        ],
        run: |tool| Box::pin(update_user(tool)),
    },
    Command {
        name: "getUser",
        about: "Show a user, with its password",
        example: "-c DefaultCluster -u shop",
        flags: &[ON_BROKER, ON_CLUSTER, USERNAME],
        run: |tool| Box::pin(get_user(tool)),
    },
    Command {
        name: "listUser",
        about: "List users, with their passwords",
        example: "-c DefaultCluster",
        flags: &[
            ON_BROKER,
            ON_CLUSTER,
            flag('f', "filter", Text, "Only users whose name contains this text"),
        ],
        run: |tool| Box::pin(list_users(tool)),
    },
    Command {
        name: "copyUser",
        about: "Copy users from one broker to another",
        example: "-f 127.0.0.1:10911 -t 127.0.0.1:10921",
        flags: &[FROM, TO, flag('u', "usernames", Text, "Only these users, separated by commas")],
        run: |tool| Box::pin(copy_users(tool)),
    },
    Command {
        name: "createAcl",
        about: "Add policies to a user",
        example: "-c DefaultCluster -s User:shop -r Topic:orders -a Pub,Sub -d Allow",
        flags: POLICY,
        run: |tool| Box::pin(put_acl(tool, "create acl", request::AUTH_CREATE_ACL)),
    },
    Command {
        name: "updateAcl",
        about: "Replace a user's policies for some resources",
        example: "-c DefaultCluster -s User:shop -r Topic:orders -a Pub -d Deny",
        flags: POLICY,
        run: |tool| Box::pin(put_acl(tool, "update acl", request::AUTH_UPDATE_ACL)),
    },
    Command {
        name: "deleteAcl",
        about: "Delete a user's policy for one resource, or all its policies",
        example: "-c DefaultCluster -s User:shop -r Topic:orders",
        flags: &[
            ON_BROKER,
            ON_CLUSTER,
            SUBJECT,
            flag('r', "resources", Text, "Only the policy for this resource"),
        ],
        run: |tool| Box::pin(delete_acl(tool)),
    },
    Command {
        name: "getAcl",
        about: "Show a user's policies",
        example: "-c DefaultCluster -s User:shop",
        flags: &[ON_BROKER, ON_CLUSTER, SUBJECT],
        run: |tool| Box::pin(get_acl(tool)),
    },
    Command {
        name: "listAcl",
        about: "List the policies of all users",
        example: "-c DefaultCluster",
        flags: &[
            ON_BROKER,
            ON_CLUSTER,
            flag('s', "subject", Text, "Only subjects that contain this text"),
            flag('r', "resource", Text, "Only resources that contain this text"),
        ],
        run: |tool| Box::pin(list_acls(tool)),
    },
    Command {
        name: "copyAcl",
        about: "Copy policies from one broker to another",
        example: "-f 127.0.0.1:10911 -t 127.0.0.1:10921",
        flags: &[FROM, TO, flag('s', "subjects", Text, "Only these subjects, separated by commas")],
        run: |tool| Box::pin(copy_acls(tool)),
    },
    Command {
        name: "deleteUser",
        about: "Delete a user and its policies",
        example: "-c DefaultCluster -u shop",
        flags: &[ON_BROKER, ON_CLUSTER, USERNAME],
        run: |tool| {
            Box::pin(change(tool, "delete user", about_user(request::AUTH_DELETE_USER, tool.text('u'))))
        },
    },
];

/// Makes a request with those of the fields that have a value.
fn request_with(code: i32, fields: &[(&str, Option<&str>)]) -> Request {
    let fields = FieldList::of(fields.iter().filter_map(|(name, value)| Some((*name, (*value)?))));
    Request { code, fields, ..Request::default() }
}

fn about_user(code: i32, name: &str) -> Request {
    request_with(code, &[("username", Some(name))])
}

fn about_subject(code: i32, subject: &str) -> Request {
    request_with(code, &[("subject", Some(subject))])
}

fn with_json(request: Request, body: &impl Serialize) -> Request {
    request.with_body(serde_json::to_string(body).expect("users and policies are always JSON"))
}

fn split(list: &str) -> Vec<String> {
    list.split(',').map(str::trim).filter(|one| !one.is_empty()).map(str::to_owned).collect()
}

async fn change(tool: &Tool, what: &str, request: Request) -> anyhow::Result<()> {
    for address in tool.masters_and_slaves().await? {
        tool.cluster.ask(&address, request.clone()).await?;
        print_line(format_args!("{what} to {address} success."))?;
    }
    Ok(())
}

/// Returns the body of a response; a broker sends none if it has nothing to show.
async fn read<T: DeserializeOwned>(
    tool: &Tool,
    address: &str,
    request: Request,
) -> anyhow::Result<Option<T>> {
    let body = tool.cluster.ask(address, request).await?.body;
    // The parser's message may quote a password.
    let decode = || {
        fastjson::from_slice(&body).ok().with_context(|| format!("cannot decode the response from {address}"))
    };
    (!body.is_empty()).then(decode).transpose()
}

/// Returns the first master that has something to show, and its response.
async fn read_first<T: DeserializeOwned>(
    tool: &Tool,
    request: Request,
) -> anyhow::Result<Option<(String, T)>> {
    for address in tool.masters().await? {
        if let Some(found) = read(tool, &address, request.clone()).await? {
            return Ok(Some((address, found)));
        }
    }
    Ok(None)
}

fn user_of_flags(tool: &Tool, status: Option<&str>) -> UserInfo {
    UserInfo {
        password: tool.given_text('p').map(Secret::new),
        user_status: status.map(str::to_owned),
        user_type: tool.given_text('t').map(str::to_owned),
        username: Some(tool.text('u').to_owned()),
    }
}

async fn create_user(tool: &Tool) -> anyhow::Result<()> {
    let request = about_user(request::AUTH_CREATE_USER, tool.text('u'));
    change(tool, "create user", with_json(request, &user_of_flags(tool, None))).await
}

async fn update_user(tool: &Tool) -> anyhow::Result<()> {
    ensure!(
        "pts".chars().any(|letter| tool.given_text(letter).is_some()),
        "nothing to change; add -p, -t or -s"
    );
    let request = about_user(request::AUTH_UPDATE_USER, tool.text('u'));
    change(tool, "update user", with_json(request, &user_of_flags(tool, tool.given_text('s')))).await
}

async fn get_user(tool: &Tool) -> anyhow::Result<()> {
    let found = read_first(tool, about_user(request::AUTH_GET_USER, tool.text('u'))).await?;
    found.map_or(Ok(()), |(_, user)| print_users(&[user]))
}

async fn list_users(tool: &Tool) -> anyhow::Result<()> {
    let request = request_with(request::AUTH_LIST_USER, &[("filter", tool.given_text('f'))]);
    if let Some((address, users)) = read_first::<Vec<UserInfo>>(tool, request).await? {
        print_users(&users)?;
        if tool.given_text('c').is_some() {
            print_line(format_args!("get user from {address} success."))?;
        }
    }
    Ok(())
}

fn print_users(users: &[UserInfo]) -> anyhow::Result<()> {
    let table = Layout("%-16s  %-22s  %-22s  %-22s").head("UserName,Password,UserType,UserStatus")?;
    users.iter().try_for_each(|user| {
        let password = user.password.as_ref().map(Secret::expose);
        let cells =
            [user.username.as_deref(), password, user.user_type.as_deref(), user.user_status.as_deref()];
        table.row(&cells.map(nullable).each_ref().map(|cell| cell as &dyn Display))
    })
}

async fn copy_users(tool: &Tool) -> anyhow::Result<()> {
    let (from, to) = (tool.text('f'), tool.text('t'));
    let (names, mut users, mut missing) = (split(tool.text('u')), Vec::<UserInfo>::new(), Vec::new());
    for name in &names {
        match read(tool, from, about_user(request::AUTH_GET_USER, name)).await? {
            Some(user) => users.push(user),
            None => missing.push(format!("\"{name}\"")),
        }
    }
    if names.is_empty() {
        users = read(tool, from, request_with(request::AUTH_LIST_USER, &[])).await?.unwrap_or_default();
    }
    let mut without_password = Vec::new();
    for user in users {
        let name = user.username.as_deref().unwrap_or_default();
        if user.password.is_none() {
            without_password.push(format!("{name:?}"));
            continue;
        }
        let exists = read::<UserInfo>(tool, to, about_user(request::AUTH_GET_USER, name)).await?.is_some();
        let code = if exists { request::AUTH_UPDATE_USER } else { request::AUTH_CREATE_USER };
        let copied = tool.cluster.ask(to, with_json(about_user(code, name), &user)).await;
        copied.with_context(|| format!("cannot copy user \"{name}\""))?;
        print_line(format_args!("copy user of {name} from {from} to {to} success."))?;
    }
    ensure!(
        without_password.is_empty(),
        "cannot copy user {}, because {from} returned no password; turn on access control there and pass a Super user \
         with `--user`, or use `createUser`",
        without_password.join(", ")
    );
    ensure!(missing.is_empty(), "{from} has no user {}", missing.join(", "));
    Ok(())
}

async fn put_acl(tool: &Tool, what: &str, code: i32) -> anyhow::Result<()> {
    let entry = |resource| PolicyEntryInfo {
        actions: split(tool.text('a')),
        decision: tool.text('d').to_owned(),
        resource,
        source_ips: tool.given_text('i').map(split),
    };
    let entries = split(tool.text('r')).into_iter().map(entry).collect();
    let acl = AclInfo {
        policies: vec![PolicyInfo { entries, policy_type: None }],
        subject: tool.text('s').to_owned(),
    };
    change(tool, what, with_json(about_subject(code, &acl.subject), &acl)).await
}

async fn delete_acl(tool: &Tool) -> anyhow::Result<()> {
    let fields = [("subject", tool.given_text('s')), ("resource", tool.given_text('r'))];
    change(tool, "delete acl", request_with(request::AUTH_DELETE_ACL, &fields)).await
}

async fn get_acl(tool: &Tool) -> anyhow::Result<()> {
    let found = read_first(tool, about_subject(request::AUTH_GET_ACL, tool.text('s'))).await?;
    found.map_or(Ok(()), |(_, acl)| print_acls(&[acl]))
}

async fn list_acls(tool: &Tool) -> anyhow::Result<()> {
    let fields = [("subjectFilter", tool.given_text('s')), ("resourceFilter", tool.given_text('r'))];
    let found = read_first::<Vec<AclInfo>>(tool, request_with(request::AUTH_LIST_ACL, &fields)).await?;
    found.map_or(Ok(()), |(_, acls)| print_acls(&acls))
}

fn print_acls(acls: &[AclInfo]) -> anyhow::Result<()> {
    let table = Layout("%-16s  %-10s  %-22s  %-20s  %-24s  %-10s")
        .head("Subject,PolicyType,Resource,Actions,SourceIp,Decision")?;
    let list = |items: &[String]| format!("[{}]", items.join(", "));
    for AclInfo { subject, policies } in acls {
        for PolicyInfo { entries, policy_type } in policies {
            for PolicyEntryInfo { actions, decision, resource, source_ips } in entries {
                let (policy_type, ips) =
                    (nullable(policy_type.as_ref()), nullable(source_ips.as_deref().map(list)));
                table.row(&[subject, &policy_type, resource, &list(actions), &ips, decision])?;
            }
        }
    }
    Ok(())
}

async fn copy_acls(tool: &Tool) -> anyhow::Result<()> {
    let (from, to, subjects) = (tool.text('f'), tool.text('t'), split(tool.text('s')));
    let mut acls: Vec<AclInfo> = Vec::new();
    for subject in &subjects {
        acls.extend(read::<AclInfo>(tool, from, about_subject(request::AUTH_GET_ACL, subject)).await?);
    }
    if subjects.is_empty() {
        acls = read(tool, from, request_with(request::AUTH_LIST_ACL, &[])).await?.unwrap_or_default();
    }
    for acl in acls {
        let subject = &acl.subject;
        // Creating and updating both merge, so there is no need to look first.
        let copied =
            tool.cluster.ask(to, with_json(about_subject(request::AUTH_CREATE_ACL, subject), &acl)).await;
        copied.with_context(|| format!("cannot copy the policies of \"{subject}\""))?;
        print_line(format_args!("copy acl of {subject} from {from} to {to} success."))?;
    }
    Ok(())
}
