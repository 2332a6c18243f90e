//! [`Verifier`]: decides whether the other end's certificate is trusted.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme,
};

use crate::certificate::Fields;
use crate::pem::Certificates;

/// With more CAs than this, clients are not told their names: the list must fit into 64 KiB.
const HINTS_MAX: usize = 64;

/// The certificates that one end trusts.
#[derive(Debug)]
pub(crate) struct Trust {
    authorities: Certificates,
    /// This process's own certificates: only a holder of their keys can present them.
    own: Certificates,
    roots: Arc<RootCertStore>,
    hints: Vec<DistinguishedName>,
    clients: Option<Arc<dyn ClientCertVerifier>>,
}

impl Trust {
    pub(crate) fn new(authorities: Certificates, own: Certificates) -> Arc<Self> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(authorities.iter().cloned());
        let (roots, provider) = (Arc::new(roots), Arc::new(crate::provider()));
        let clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider).build().ok();
        let hints = if roots.len() <= HINTS_MAX { roots.subjects() } else { Vec::new() };
        Arc::new(Self { authorities, own, roots, hints, clients })
    }
}

/// Verifies certificates of servers and of clients.
#[derive(Clone, Debug)]
pub(crate) struct Verifier {
    /// `None` accepts any certificate.
    pub(crate) trust: Option<Arc<Trust>>,
    /// Whether a server's certificate must name the host that was dialled.
    pub(crate) checks_host: bool,
    /// Whether a client may present no certificate.
    pub(crate) is_optional: bool,
    /// Whether a client must present a server's certificate, as a Raft peer does.
    pub(crate) clients_are_servers: bool,
    pub(crate) algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    pub(crate) fn new(trust: Option<Arc<Trust>>) -> Self {
        let algorithms = crate::provider().signature_verification_algorithms;
        Self { trust, checks_host: false, is_optional: false, clients_are_servers: false, algorithms }
    }

    fn verify(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        is_server: bool,
        now: UnixTime,
    ) -> Result<(), Error> {
        let Some(trust) = &self.trust else { return Ok(()) };
        let is_among = |known: &Certificates| known.iter().any(|known| **known == **certificate);
        if is_among(&trust.own) {
            return Ok(());
        }
        let fields = Fields::parse(certificate)?;
        fields.check_validity(now)?;
        // A self-signed certificate that is itself in the CA file.
        if is_among(&trust.authorities) {
            return Ok(());
        }
        if fields.is_version_1 {
            let mut issuers = trust.authorities.iter().filter_map(|issuer| Fields::parse(issuer).ok());
            let is_trusted = issuers.any(|issuer| fields.is_issued_by(&issuer, self.algorithms.all));
            return if is_trusted { Ok(()) } else { Err(CertificateError::UnknownIssuer.into()) };
        }
        if is_server {
            let (parsed, algorithms) = (ParsedCertificate::try_from(certificate)?, self.algorithms.all);
            return verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &trust.roots,
                intermediates,
                now,
                algorithms,
            );
        }
        let clients = trust.clients.as_ref().ok_or(CertificateError::UnknownIssuer)?;
        clients.verify_client_cert(certificate, intermediates, now).map(drop)
    }

    fn verify_12(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let fields = Fields::parse(certificate)?;
        if !fields.is_version_1 {
            return crypto::verify_tls12_signature(message, certificate, signed, &self.algorithms);
        }
        let scheme = self.algorithms.mapping.iter().find(|(scheme, _)| *scheme == signed.scheme);
        if scheme.is_some_and(|(_, algorithms)| fields.has_signed(message, signed.signature(), algorithms)) {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(CertificateError::BadSignature.into())
        }
    }

    fn verify_13(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = Fields::parse(certificate)?.public_key_info.into();
        crypto::verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms)
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verify(certificate, intermediates, true, now)?;
        if self.checks_host && self.trust.is_some() {
            // A certificate of version 1 cannot be parsed here, and names no host.
            let parsed =
                ParsedCertificate::try_from(certificate).map_err(|_| CertificateError::NotValidForName)?;
            verify_server_name(&parsed, host)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_12(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_13(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        !self.is_optional
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.trust.as_ref().map_or(&[], |trust| &trust.hints)
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify(certificate, intermediates, self.clients_are_servers, now)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_12(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_13(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
