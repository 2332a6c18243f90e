//! One line each about access control and TLS, for the banner and for `rmq-lite status`, which gets them in the runtime info.

use rmq_lite_acl::{Acl, Protection};
use rmq_lite_tls::ServerTls;

/// Keys of the runtime info. A broker without these features does not have them.
pub(crate) const ACL_KEY: &str = "aclSummary";
pub(crate) const TLS_KEY: &str = "tlsSummary";

/// What [`Protection::NoUsers`] means, and what to do about it.
pub(crate) const UNPROTECTED: &str = "access control is switched on, but no user is defined, so the server is unprotected; \
     add one with `--user NAME:SECRET` or `mqadmin createUser`";

/// Returns the entries for the runtime info.
pub(super) fn entries(acl: &Acl, tls: &ServerTls) -> impl Iterator<Item = (String, String)> + use<> {
    let entries = [(ACL_KEY, of_acl(acl)), (TLS_KEY, of_tls(tls))];
    entries.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?)))
}

pub(crate) fn of_acl(acl: &Acl) -> Option<String> {
    match acl.protection() {
        Protection::Off => {
            (!acl.stored().0.is_empty()).then(|| "off, although the store has users".to_owned())
        }
        Protection::NoUsers => Some(UNPROTECTED.to_owned()),
        Protection::On => {
            let users = acl.users().len();
            let scope = if acl.settings().authorizes {
                ""
            } else {
                "; policies are not applied without authorizationEnabled"
            };
            let settings = acl.settings();
            let exempt = if acl.exempts_loopback() {
                "; a white list exempts requests from this machine"
            } else if settings.authentication_white_list.len() + settings.authorization_white_list.len() > 0 {
                "; a white list exempts some types of requests"
            } else {
                ""
            };
            Some(format!("on, {users} user{}{scope}{exempt}", if users == 1 { "" } else { "s" }))
        }
    }
}

/// TLS is always available, so it is mentioned only if a flag or a key asks for it.
pub(crate) fn of_tls(tls: &ServerTls) -> Option<String> {
    let settings = tls.settings();
    if !settings.is_configured() {
        return None;
    }
    let mode = if tls.is_enforcing() { "enforcing" } else { "permissive" };
    let certificate = match (settings.certificate(), tls.ca_path()) {
        (Some(path), _) => format!("certificate {}", path.display()),
        (None, Some(path)) => format!("generated certificate, CA {}", path.display()),
        (None, None) => "generated certificate".to_owned(),
    };
    let clients =
        if settings.requires_client_certificates() { "; client certificates are required" } else { "" };
    Some(format!("{mode}, {certificate}{clients}"))
}
