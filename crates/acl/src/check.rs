//! The check that every remoting request, gRPC call and HTTP request passes: [`Acl::authenticate`], then [`Acl::authorize`] for
//! each resource. Mirrors `DefaultAuthenticationHandler`, `UserAuthorizationHandler` and `AclAuthorizationHandler`.

use std::net::IpAddr;
use std::sync::Arc;

use rmq_lite_protocol::signature::ACCESS_KEY;
use rmq_lite_protocol::wire::command::Command;
use rmq_lite_protocol::wire::fields::shown;

use crate::acl::Acl;
use crate::denial::{Denial, Reason, Request};
use crate::permissions::{self, Context, Permission};
use crate::plain::AddressPattern;
use crate::policy::Need;
use crate::rules::{Member, Rules, Verdict};
use crate::user::{LOCAL_USER, User};

/// Where a request comes from.
#[derive(Clone, Copy, Debug)]
pub struct Source {
    /// The other end of the connection.
    pub connected: IpAddr,
    /// The address in a PROXY protocol header, or else the same.
    pub claimed: IpAddr,
}

impl From<IpAddr> for Source {
    fn from(address: IpAddr) -> Self {
        Self { connected: address, claimed: address }
    }
}

/// How a caller proves who it is.
#[derive(Clone, Copy)]
pub enum Proof<'a> {
    /// The signature in a remoting request.
    Frame(&'a Command),
    /// The signature of a gRPC call's date, in hexadecimal digits.
    Grpc {
        date_time: &'a str,
        signature: &'a str,
    },
    Password(&'a str),
    /// The caller has proved it before, as at the start of a session. The user must still exist and be enabled.
    Earlier,
}

/// A request before its check.
#[derive(Clone, Copy)]
pub struct Caller<'a> {
    pub name: Option<&'a str>,
    pub proof: Proof<'a>,
    pub source: Source,
    pub request: Request,
}

/// An authenticated caller, with its user as it was at that moment.
#[derive(Clone)]
pub struct Identity {
    member: Option<Arc<Member>>,
    /// The name that a caller without a user gave, while requests are recorded.
    claimed_name: Option<String>,
    /// Whether policies do not apply to this request.
    is_unchecked: bool,
    /// Whether the caller may do everything without being a Super user.
    is_trusted: bool,
    /// Whether the name is only claimed, because the request is on `authenticationWhitelist`.
    is_unproved: bool,
    address: IpAddr,
    request: Request,
}

impl Identity {
    pub fn name(&self) -> Option<&str> {
        self.user().map(|user| &*user.name).or(self.claimed_name.as_deref())
    }

    pub fn user(&self) -> Option<&Arc<User>> {
        self.member.as_ref().map(|member| &member.user)
    }

    pub fn address(&self) -> IpAddr {
        self.address
    }

    /// Says whether the caller may manage Super users and see passwords.
    pub fn is_super(&self) -> bool {
        let is_super = |member: &Arc<Member>| {
            member.user.is_super()
                && member.user.enabled
                && member.account.as_ref().is_none_or(|it| it.is_unrestricted())
        };
        self.is_trusted || !self.is_unproved && self.member.as_ref().is_some_and(is_super)
    }

    /// Says whether the caller may see a user's password.
    pub fn sees_password_of(&self, name: &str) -> bool {
        self.is_super() || !self.is_unproved && self.name() == Some(name)
    }

    /// Decides without reporting a denial, for example to filter a list.
    #[inline]
    pub fn allows(&self, need: &Need<'_>) -> bool {
        self.is_unchecked || self.member.as_ref().is_some_and(|member| member.allows(need, self.address))
    }
}

impl Acl {
    /// Finds out who calls. While nothing is enforced, everybody may do everything.
    pub fn authenticate(&self, caller: &Caller<'_>) -> Result<Identity, Denial> {
        let rules = self.rules.load();
        self.identify(&rules, caller).map_err(|reason| {
            let name = caller.name.unwrap_or_default();
            let denial = self.denial(name, reason, self.address_of(caller.source), caller.request);
            self.audit.denied(&denial, &rules);
            denial
        })
    }

    /// Decides one need of a request, and reports a denial.
    #[inline]
    pub fn authorize(&self, identity: &Identity, need: &Need<'_>) -> Result<(), Denial> {
        if identity.allows(need) { Ok(()) } else { Err(self.deny(identity, need)) }
    }

    /// Checks a remoting request against its declared permission.
    pub fn admit(
        &self,
        command: &Command,
        source: Source,
        permission: Permission,
        context: &Context<'_>,
    ) -> Result<Identity, Denial> {
        let identity = self.authenticate(&Caller {
            name: command.fields.get(ACCESS_KEY),
            proof: Proof::Frame(command),
            source,
            request: Request::Remoting(command.code),
        })?;
        if self.audit.is_recording() {
            self.record_request(&identity, permission, command, context);
        }
        permissions::each_need(permission, command, context, &mut |need| self.authorize(&identity, &need))?;
        Ok(identity)
    }

    fn address_of(&self, source: Source) -> IpAddr {
        let connected = source.connected.to_canonical();
        let is_trusted = self.settings.trusted_proxies.iter().any(|proxy| proxy.contains(connected));
        if is_trusted { source.claimed.to_canonical() } else { connected }
    }

    fn identify(&self, rules: &Rules, caller: &Caller<'_>) -> Result<Identity, Reason> {
        let (address, request) = (self.address_of(caller.source), caller.request);
        let name = caller.name.filter(|name| !name.trim().is_empty());
        let member = name
            .and_then(|name| if name == LOCAL_USER { Some(&self.local) } else { rules.members.get(name) });
        let identity = |is_unchecked, is_trusted| Identity {
            member: member.cloned(),
            claimed_name: name.filter(|_| member.is_none()).map(|name| shown(name).to_owned()),
            is_unchecked,
            is_trusted,
            is_unproved: false,
            address,
            request,
        };
        // A proxy that is not trusted must not lend its own place on a white list to its clients. White lists never open HTTP.
        let is_listed = |white_list: &[AddressPattern]| {
            let has = |address: IpAddr| white_list.iter().any(|pattern| pattern.contains(address));
            request != Request::Http && has(address) && has(caller.source.claimed.to_canonical())
        };
        let account = member.and_then(|member| member.account.as_ref());
        if !self.is_enforcing() || is_listed(&rules.configured.white_list) {
            return Ok(identity(true, true));
        }
        if account.is_some_and(|account| is_listed(&account.white_list)) {
            return Ok(identity(true, false));
        }
        let is_unchecked =
            !self.settings.authorizes || request.is_in(&self.settings.authorization_white_list);
        if request.is_in(&self.settings.authentication_white_list) {
            return Ok(Identity { is_unproved: true, ..identity(is_unchecked, false) });
        }
        let member = member.ok_or(if name.is_some() { Reason::UnknownUser } else { Reason::Unsigned })?;
        if !member.user.enabled {
            return Err(Reason::Disabled);
        }
        let (Some(key), Some(password)) = (&member.key, &member.user.password) else {
            return Err(Reason::NoPassword);
        };
        let is_proved = match caller.proof {
            Proof::Frame(command) => key.verify(command),
            Proof::Grpc { date_time, signature } => key.verify_grpc(date_time, signature),
            Proof::Password(text) => password.matches(text),
            Proof::Earlier => true,
        };
        if is_proved { Ok(identity(is_unchecked, false)) } else { Err(Reason::WrongSignature) }
    }

    #[cold]
    fn deny(&self, identity: &Identity, need: &Need<'_>) -> Denial {
        let reason = match identity.member.as_ref().map(|member| member.verdict(need, identity.address)) {
            None if identity.name().is_none() => Reason::Unsigned,
            None => Reason::UnknownUser,
            Some(Verdict::Disabled) => Reason::Disabled,
            Some(verdict) => Reason::Forbidden {
                kind: need.kind,
                name: shown(need.name).to_owned(),
                actions: need.actions,
                verdict,
            },
        };
        let name = identity.name().unwrap_or_default();
        let denial = self.denial(name, reason, identity.address, identity.request);
        self.audit.denied(&denial, &self.rules.load());
        denial
    }

    fn denial(&self, user: &str, reason: Reason, address: IpAddr, request: Request) -> Denial {
        Denial::new(shown(user), reason, address, request, self.settings.is_plain)
    }
}
