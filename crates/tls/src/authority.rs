//! [`Authority`]: the CA of a data directory, which signs the certificate of a server that was given none.
//!
//! | File in `tls/` | Contents |
//! |---|---|
//! | `ca.key` | the key and the certificate; one file, so that it appears whole, and the first of several creators wins |
//! | `ca.crt` | a copy of the certificate, for clients |
//! | `configured-certificate` | the path given with `--tls-cert` at the last start, if there was one |

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PublicKeyData as _,
};
use rmq_lite_system::os;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, UnixTime};
use rustls::sign::CertifiedKey;

use crate::certificate::Fields;
use crate::error::Error;
use crate::pem;

/// The directory below the data directory. It holds a private key, so it belongs in no export.
pub const DIRECTORY: &str = "tls";
const KEY_FILE: &str = "ca.key";
const CERTIFICATE_FILE: &str = "ca.crt";
const CONFIGURED_FILE: &str = "configured-certificate";

const DAY: Duration = Duration::from_secs(24 * 60 * 60);
const CA_DAYS: u32 = 20 * 365;
/// Apple's systems reject server certificates that last longer than 825 days.
const ISSUED_DAYS: u32 = 397;
/// Age at which an issued certificate is replaced.
pub(crate) const RENEW_AFTER: Duration = Duration::from_secs(300 * DAY.as_secs());

/// A CA and its key.
pub struct Authority {
    key: KeyPair,
    pub(crate) certificate: CertificateDer<'static>,
}

/// Returns the file with the certificate of a data directory's CA.
pub fn certificate_path(data_dir: &Path) -> PathBuf {
    data_dir.join(DIRECTORY).join(CERTIFICATE_FILE)
}

/// Returns the certificate that the server was given at its last start, which this CA did not sign.
pub fn configured_certificate(data_dir: &Path) -> Option<String> {
    let path = pem::read(&data_dir.join(DIRECTORY).join(CONFIGURED_FILE)).ok()?;
    Some(String::from_utf8_lossy(&path).into_owned())
}

/// Records the result of [`configured_certificate`].
pub(crate) fn note_configured(data_dir: &Path, certificate: Option<&Path>) -> io::Result<()> {
    let path = data_dir.join(DIRECTORY).join(CONFIGURED_FILE);
    let Some(certificate) = certificate else {
        return if path.exists() { std::fs::remove_file(path) } else { Ok(()) };
    };
    os::create_dirs(&data_dir.join(DIRECTORY), 0o700)?;
    std::fs::write(path, std::path::absolute(certificate)?.to_string_lossy().as_bytes())
}

impl Authority {
    /// Opens the CA of a data directory, and creates it if there is none.
    pub fn open_or_create(data_dir: &Path) -> Result<Self, Error> {
        let path = data_dir.join(DIRECTORY).join(KEY_FILE);
        let unwritable =
            |cause| Error::file("CA", &path, format!("{cause}; check the directory's permissions"));
        if !path.exists() {
            Self::generate().store(&path).map_err(unwritable)?;
        }
        let authority = Self::read(&path)?;
        let (copy, text) = (certificate_path(data_dir), authority.pem());
        if !pem::read(&copy).is_ok_and(|bytes| bytes == text.as_bytes()) {
            let written = temporary(&copy, &text, 0o644).and_then(|file| Ok(file.persist(&copy)?));
            written.map_err(unwritable)?;
        }
        Ok(authority)
    }

    /// Opens the CA of a data directory, if there is one that this user can read.
    pub(crate) fn open(data_dir: &Path) -> Result<Option<Self>, Error> {
        let path = data_dir.join(DIRECTORY).join(KEY_FILE);
        std::fs::File::open(&path).ok().map(|_| Self::read(&path)).transpose()
    }

    /// Returns the certificate in PEM format.
    pub fn pem(&self) -> String {
        pem::encode("CERTIFICATE", &self.certificate)
    }

    pub(crate) fn generate() -> Self {
        let key = new_key();
        let certificate = ca_parameters(&key).self_signed(&key).expect("the parameters are valid").into();
        Self { key, certificate }
    }

    /// Issues a certificate with a new key, for a server at `hosts` and for a client. `hosts` must be ASCII.
    pub(crate) fn issue(&self, common_name: &str, hosts: &[String]) -> Arc<CertifiedKey> {
        let mut parameters = parameters(common_name, hosts, ISSUED_DAYS);
        parameters.is_ca = IsCa::ExplicitNoCa;
        parameters.use_authority_key_identifier_extension = true;
        parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        parameters.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let (key, issuer) = (new_key(), Issuer::new(ca_parameters(&self.key), &self.key));
        let certificate = parameters.signed_by(&key, &issuer).expect("the parameters are valid");
        let key = PrivatePkcs8KeyDer::from(key.serialize_der()).into();
        let key = rustls::crypto::ring::sign::any_ecdsa_type(&key).expect("the key is a P-256 key");
        Arc::new(CertifiedKey::new(vec![certificate.into()], key))
    }

    fn read(path: &Path) -> Result<Self, Error> {
        let bad = |problem: String| Error::file("CA", path, problem);
        let bytes = pem::read(path).map_err(|cause| bad(format!("{cause}; check the file's permissions")))?;
        let parse = || {
            let key = KeyPair::try_from(&PrivatePkcs8KeyDer::from_pem_slice(&bytes).ok()?).ok()?;
            let certificate = CertificateDer::from_pem_slice(&bytes).ok()?;
            let fields = Fields::parse(&certificate).ok()?;
            // Issued certificates name their issuer by `ca_parameters`, so another CA cannot be put here.
            let expected = ca_parameters(&key).self_signed(&key).ok()?;
            let is_ours = fields.has_key(&key.subject_public_key_info())
                && fields.subject == Fields::parse(expected.der()).ok()?.subject;
            is_ours.then_some(Self { key, certificate })
        };
        parse().ok_or_else(|| {
            bad("it is damaged; delete it to get a new CA, and give clients the output of `rmq-lite tls ca` again".to_owned())
        })
    }

    /// Writes the file, unless another process is faster.
    fn store(&self, path: &Path) -> io::Result<()> {
        let text = pem::encode("PRIVATE KEY", self.key.serialized_der()) + &self.pem();
        match temporary(path, &text, 0o600)?.persist_noclobber(path) {
            Err(failure) if failure.error.kind() != io::ErrorKind::AlreadyExists => Err(failure.error),
            _ => os::open_dir(path.parent().unwrap_or(path))?.map_or(Ok(()), |dir| os::sync_dir(&dir)),
        }
    }
}

/// Writes a synced file that can be renamed to `path`.
fn temporary(path: &Path, text: &str, mode: u32) -> io::Result<tempfile::NamedTempFile> {
    let directory = path.parent().unwrap_or(path);
    os::create_dirs(directory, 0o700)?;
    let mut file = tempfile::Builder::new().make_in(directory, |path| {
        let mut options = std::fs::File::options();
        os::set_mode(options.write(true).create_new(true), mode);
        options.open(path)
    })?;
    file.write_all(text.as_bytes())?;
    file.as_file().sync_data()?;
    Ok(file)
}

fn new_key() -> KeyPair {
    KeyPair::generate().expect("the operating system provides random bytes")
}

/// The name depends on the key, so that a trust store can hold the CAs of several servers. Stored CAs depend on its form.
fn ca_parameters(key: &KeyPair) -> CertificateParams {
    let id: Vec<String> = key.public_key_raw()[1..7].iter().map(|byte| format!("{byte:02x}")).collect();
    let mut parameters = parameters(&format!("rmq-lite CA {}", id.concat()), &[], CA_DAYS);
    parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    parameters
}

fn parameters(common_name: &str, hosts: &[String], days: u32) -> CertificateParams {
    let mut parameters = CertificateParams::new(hosts).expect("the host names are ASCII");
    parameters.distinguished_name.push(DnType::CommonName, common_name);
    let now = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(UnixTime::now().as_secs());
    // A client's clock may be behind.
    parameters.not_before = now - DAY;
    parameters.not_after = now + DAY * days;
    parameters
}
