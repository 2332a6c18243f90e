//! Explains failed handshakes: what happened, then what to do.

use std::io;
use std::time::Duration;

use rustls::{AlertDescription as Alert, CertificateError as Certificate, Error};

/// Time that a handshake may take.
pub(crate) const HANDSHAKE_LIMIT: Duration = Duration::from_secs(10);

/// The TLS errors that have a remedy.
#[derive(Clone, Copy)]
enum Failure {
    NoCertificate,
    Expired,
    NotValidYet,
    WrongHost,
    WrongPurpose,
    Untrusted,
    OursIsMissing,
    OursHasExpired,
    OursIsRejected,
    Incompatible,
    NotTls,
}

fn classify(error: &Error) -> Option<Failure> {
    Some(match error {
        Error::NoCertificatesPresented => Failure::NoCertificate,
        Error::InvalidCertificate(problem) => match problem {
            Certificate::Expired | Certificate::ExpiredContext { .. } => Failure::Expired,
            Certificate::NotValidYet | Certificate::NotValidYetContext { .. } => Failure::NotValidYet,
            Certificate::NotValidForName | Certificate::NotValidForNameContext { .. } => Failure::WrongHost,
            Certificate::InvalidPurpose | Certificate::InvalidPurposeContext { .. } => Failure::WrongPurpose,
            _ => Failure::Untrusted,
        },
        Error::AlertReceived(Alert::CertificateRequired) => Failure::OursIsMissing,
        Error::AlertReceived(Alert::CertificateExpired) => Failure::OursHasExpired,
        Error::AlertReceived(
            Alert::UnknownCA
            | Alert::BadCertificate
            | Alert::CertificateUnknown
            | Alert::UnsupportedCertificate
            | Alert::DecryptError,
        ) => Failure::OursIsRejected,
        Error::PeerIncompatible(_)
        | Error::AlertReceived(Alert::ProtocolVersion | Alert::HandshakeFailure) => Failure::Incompatible,
        Error::InvalidMessage(_) => Failure::NotTls,
        _ => return None,
    })
}

pub(crate) fn tls_error(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

/// Explains an error of a client's connection, if TLS caused it.
pub fn explain(error: &io::Error) -> Option<String> {
    let error = tls_error(error)?;
    let text = match classify(error) {
        Some(Failure::Expired) => "the server's certificate has expired; renew it",
        Some(Failure::NotValidYet) => "the server's certificate is not valid yet; check this machine's clock",
        Some(Failure::WrongHost) => {
            "the server's certificate does not name this host; use a name that it has, or start the server with `--tls-san`"
        }
        Some(Failure::NoCertificate | Failure::WrongPurpose | Failure::Untrusted) => {
            "the server's certificate is not trusted; give the CA that issued it (for rmq-lite's own, see `rmq-lite tls ca`)"
        }
        Some(Failure::OursIsMissing) => {
            "the server requires a client certificate; give one with `--tls-cert` and `--tls-key`"
        }
        Some(Failure::OursHasExpired) => {
            "the server rejected the client certificate, which has expired; renew it"
        }
        Some(Failure::OursIsRejected) => {
            "the server rejected the client certificate; use one for client authentication from a CA that the server trusts"
        }
        Some(Failure::NotTls) => {
            "the server did not respond with TLS; check the port, or connect without TLS"
        }
        Some(Failure::Incompatible) | None => return Some(format!("the TLS handshake failed: {error}")),
    };
    Some(text.to_owned())
}

/// Explains an error of an accepted connection.
pub(crate) fn of_client(error: &Error) -> &'static str {
    match classify(error) {
        Some(Failure::NoCertificate) => {
            "the client sent no certificate; give it one from the CA in `--tls-client-ca`"
        }
        Some(Failure::Expired) => "the client's certificate has expired; renew it",
        Some(Failure::NotValidYet) => "the client's certificate is not valid yet; check the clocks",
        Some(Failure::WrongPurpose) => {
            "the client's certificate is not for client authentication; issue one with the extended key usage clientAuth"
        }
        Some(Failure::Untrusted | Failure::WrongHost) => {
            "the client's certificate is not trusted; add the CA that issued it to `--tls-client-ca`"
        }
        Some(Failure::OursHasExpired) => "the client rejected the server's certificate as expired; renew it",
        Some(Failure::OursIsRejected | Failure::OursIsMissing) => {
            "the client rejected the server's certificate; give the client the CA that issued it (for rmq-lite's own, see \
             `rmq-lite tls ca`), and check that it names the host"
        }
        Some(Failure::Incompatible) => {
            "the client and the server have no protocol version or cipher suite in common; use TLS 1.2 or 1.3, and check \
             tls.protocols and tls.ciphers"
        }
        Some(Failure::NotTls) => "the client sent invalid TLS data; check its protocol and port",
        None => "the TLS session failed; check the client's TLS settings",
    }
}

/// Adds the remedy to an error of a link between Raft peers.
pub(crate) fn of_peer(error: io::Error) -> io::Error {
    let remedy = match tls_error(&error).and_then(classify) {
        None | Some(Failure::Incompatible) => return error,
        Some(Failure::NotTls) => "give all members the same `--tls` mode",
        Some(Failure::Expired | Failure::OursHasExpired | Failure::NotValidYet) => {
            "renew the certificate, or check the clocks"
        }
        Some(_) => {
            "give all members the same `--tls-cert`, or server certificates from the CA in tls.client.trustCertPath \
             or, without that key, in `--tls-client-ca`"
        }
    };
    io::Error::new(io::ErrorKind::PermissionDenied, format!("{error}; {remedy}"))
}

pub(crate) fn timed_out() -> io::Error {
    let seconds = HANDSHAKE_LIMIT.as_secs();
    io::Error::new(
        io::ErrorKind::TimedOut,
        format!("the TLS handshake did not finish within {seconds} seconds"),
    )
}
