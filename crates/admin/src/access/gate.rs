//! [`Gate`]: checks the credentials of HTTP requests, and starts and ends sessions.
//!
//! A session's token travels in the `Authorization` header. A cookie would also be sent to every other port of the host.

use std::net::IpAddr;
use std::sync::Arc;

use axum::http::header::AUTHORIZATION;
use axum::http::{HeaderMap, StatusCode};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use parking_lot::Mutex;
use rmq_lite_acl::user::LOCAL_USER;
use rmq_lite_acl::{Acl, Caller, Proof, Protection, Request, Secret};
use rmq_lite_system::clock::Clock;
use rmq_lite_text::coded;

use super::principal::{Principal, SignedIn, Who};
use super::sessions::{LIFETIME_NS, Sessions};
use super::throttle::{Guess, Throttle};
use crate::model::NewSession;
use crate::problem::Problem;

/// Tells a session that has ended from a guess of the `--web-token`.
const SESSION_PREFIX: &str = "session.";

/// Returns the access control of the master. In a Raft group it changes with the leader.
pub type FindAcl = Box<dyn Fn() -> Option<Arc<Acl>> + Send + Sync>;

/// The authentication of one HTTP port. Its locks are never held together.
pub struct Gate {
    find_acl: FindAcl,
    /// The latest one that checked requests. A member that has not received the users yet must not open the port.
    enforcing: Mutex<Option<Arc<Acl>>>,
    web_token: Option<Secret>,
    sessions: Mutex<Sessions<Arc<SignedIn>>>,
    throttle: Mutex<Throttle>,
    clock: Clock,
}

impl Gate {
    /// `web_token` counts as a Super user.
    pub fn new(find_acl: FindAcl, web_token: Option<&str>) -> Self {
        Self {
            find_acl,
            enforcing: Mutex::default(),
            web_token: web_token.filter(|token| !token.is_empty()).map(Secret::new),
            sessions: Mutex::new(Sessions::new()),
            throttle: Mutex::default(),
            clock: Clock::default(),
        }
    }

    /// Returns the principal of a request whose credentials are not read.
    pub fn anonymous(&self) -> Principal {
        Principal(self.enforcing().map_or_else(Who::Unchecked, |_| Who::Anonymous))
    }

    /// Finds out who sent a request; rejects missing and wrong credentials if the server checks them.
    pub fn authenticate(&self, headers: &HeaderMap, address: IpAddr) -> Result<Principal, Problem> {
        let acl = match self.enforcing() {
            Ok(acl) => acl,
            Err(protection) => return Ok(Principal(Who::Unchecked(protection))),
        };
        let who = if let Some(encoded) = credentials(headers, "Basic") {
            let text = STANDARD.decode(encoded).ok().and_then(|bytes| String::from_utf8(bytes).ok());
            let (name, password) =
                text.as_deref().and_then(|text| text.split_once(':')).ok_or_else(sign_in_failed)?;
            Who::User(Arc::new(self.check_password(&acl, name, password, address)?))
        } else if let Some(token) = credentials(headers, "Bearer") {
            match self.resume(&acl, token, address) {
                Some(user) => Who::User(Arc::new(user)),
                None if self.has_web_token(headers, address)? => Who::Token,
                None => return Err(token_invalid()),
            }
        } else {
            Who::Anonymous
        };
        let principal = Principal(who);
        principal.require_sign_in().map(|()| principal)
    }

    /// Says whether a request has the `--web-token`.
    pub fn has_web_token(&self, headers: &HeaderMap, address: IpAddr) -> Result<bool, Problem> {
        let (Some(own), Some(token)) = (&self.web_token, credentials(headers, "Bearer")) else {
            return Ok(false);
        };
        if token.starts_with(SESSION_PREFIX) && !own.expose().starts_with(SESSION_PREFIX) {
            return Ok(false);
        }
        Ok(self.throttled(address, Guess::Token, || own.matches(token).then_some(()))?.is_some())
    }

    /// Starts a session. `random` must not be guessable.
    pub fn sign_in(
        &self,
        name: &str,
        password: &str,
        address: IpAddr,
        random: &str,
    ) -> Result<NewSession, Problem> {
        let acl = self.enforcing().map_err(|_| {
            let text =
                coded!("sign-in-not-needed", "this server does not check credentials; no sign-in is needed");
            Problem::new(StatusCode::CONFLICT, text)
        })?;
        let user = Arc::new(self.check_password(&acl, name, password, address)?);
        let token = format!("{SESSION_PREFIX}{random}");
        self.sessions.lock().start(Secret::new(&*token), name, user.clone(), self.clock.elapsed_ns());
        let session = Principal(Who::User(user)).session();
        Ok(NewSession { token, expires_in_ms: LIFETIME_NS / 1_000_000, session })
    }

    /// Ends the session of a request, and says whether it had one.
    pub fn sign_out(&self, principal: &Principal) -> bool {
        let Who::User(user) = &principal.0 else { return false };
        user.session_token.as_ref().is_some_and(|token| self.sessions.lock().end(token.expose()))
    }

    /// Says whether a principal's credentials are still valid, and its permissions unchanged.
    pub fn is_current(&self, principal: &Principal) -> bool {
        let Ok(acl) = self.enforcing() else { return true };
        let user = match &principal.0 {
            Who::Unchecked(_) => return false,
            Who::Anonymous | Who::Token => return true,
            Who::User(user) => user,
        };
        let address = user.identity.address();
        let now = match &user.session_token {
            Some(token) => self.resume(&acl, token.expose(), address),
            None => renewed(user, &acl, address),
        };
        now.is_some_and(|now| now.identity.is_super() || now.version.has_permissions_of(&user.version))
    }

    /// Returns the users that requests are checked against, or why there are none.
    fn enforcing(&self) -> Result<Arc<Acl>, Protection> {
        let acl = (self.find_acl)();
        let protection = acl.as_ref().map_or(Protection::Off, |acl| acl.protection());
        let mut enforcing = self.enforcing.lock();
        if protection == Protection::On {
            *enforcing = acl;
        }
        enforcing.clone().ok_or(protection)
    }

    fn check_password(
        &self,
        acl: &Arc<Acl>,
        name: &str,
        password: &str,
        address: IpAddr,
    ) -> Result<SignedIn, Problem> {
        // A denial would put the name into the log.
        let is_token =
            self.web_token.as_ref().is_some_and(|token| token.matches(name)) && acl.user(name).is_none();
        let check = || if is_token { None } else { identify(acl, name, Proof::Password(password), address) };
        let user = match name {
            // Its secret cannot be guessed, and commands on this machine must not be locked out.
            LOCAL_USER => check(),
            _ if acl.user(name).is_some() => {
                self.throttled(address, Guess::Password(name.to_owned()), check)?
            }
            _ => self.throttled(address, Guess::UnknownUser, check)?,
        };
        user.ok_or_else(sign_in_failed)
    }

    fn throttled<T>(
        &self,
        address: IpAddr,
        guess: Guess,
        check: impl FnOnce() -> Option<T>,
    ) -> Result<Option<T>, Problem> {
        let source = (address.to_canonical(), guess);
        self.throttle.lock().attempt(source, self.clock.elapsed_ns(), check).map_err(|seconds| {
            let text = coded!(
                "too-many-sign-ins",
                "too many failed attempts to sign in from this address; try again in {seconds} s",
                seconds
            );
            Problem::new(StatusCode::TOO_MANY_REQUESTS, text)
        })
    }

    /// Returns the user of a session, with its present policies.
    fn resume(&self, acl: &Arc<Acl>, token: &str, address: IpAddr) -> Option<SignedIn> {
        let first = self.sessions.lock().find(token, self.clock.elapsed_ns())?.clone();
        Some(SignedIn { session_token: Some(Secret::new(token)), ..renewed(&first, acl, address)? })
    }
}

/// Returns a user as `acl` has it now, unless it was deleted, disabled or given another password since it signed in.
fn renewed(user: &SignedIn, acl: &Arc<Acl>, address: IpAddr) -> Option<SignedIn> {
    let before = user.identity.user()?;
    user.acl.version_of(&before.name).filter(|now| now.keeps_credentials_of(&user.version))?;
    let now = identify(acl, &before.name, Proof::Earlier, address)?;
    // After an election `acl` is another member's, which may have later changes.
    (now.identity.user()?.password == before.password).then_some(now)
}

fn identify(acl: &Arc<Acl>, name: &str, proof: Proof<'_>, address: IpAddr) -> Option<SignedIn> {
    // The version is taken first, so that a change in between counts as a later one.
    let version = acl.version_of(name);
    let caller = Caller { name: Some(name), proof, source: address.into(), request: Request::Http };
    let identity = acl.authenticate(&caller).ok()?;
    Some(SignedIn { acl: acl.clone(), identity, version: version?, session_token: None })
}

/// Returns what follows `scheme` in the `Authorization` header.
fn credentials<'a>(headers: &'a HeaderMap, scheme: &str) -> Option<&'a str> {
    let (given, rest) = std::str::from_utf8(headers.get(AUTHORIZATION)?.as_bytes()).ok()?.split_once(' ')?;
    given.eq_ignore_ascii_case(scheme).then_some(rest.trim_start())
}

fn sign_in_failed() -> Problem {
    let text = coded!("sign-in-failed", "the user name or the password is wrong, or the user is disabled");
    Problem::new(StatusCode::UNAUTHORIZED, text)
}

fn token_invalid() -> Problem {
    let text = coded!("token-invalid", "the session has ended, or the token is wrong; sign in again");
    Problem::new(StatusCode::UNAUTHORIZED, text)
}
