//! Reads certificates and keys from PEM files, and checks that they can be used.

use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use pkcs8::EncryptedPrivateKeyInfoRef;
use pkcs8::der::Decode as _;
use rmq_lite_protocol::signature::Secret;
use rmq_lite_text::document::shown;
use rustls::CertificateError;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, UnixTime};
use rustls::sign::CertifiedKey;

use crate::certificate::Fields;
use crate::error::Error;
use crate::password::Password;

const FILE_BYTES_MAX: u64 = 1 << 20;
const LINE_BYTES: usize = 48;
const ENCRYPTED: &str = "ENCRYPTED PRIVATE KEY";
const CONVERT: &str = "convert it with `openssl pkcs8 -topk8 -v2 aes256 -in OLD -out NEW`";

pub(crate) type Certificates = Vec<CertificateDer<'static>>;

/// The files of a certificate and its key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PairFiles {
    pub(crate) certificate: PathBuf,
    pub(crate) key: PathBuf,
    pub(crate) password: Option<Password>,
}

impl PairFiles {
    pub(crate) fn paths(&self) -> Vec<PathBuf> {
        let mut paths = vec![self.certificate.clone(), self.key.clone()];
        if let Some(Password::File(path)) = &self.password {
            paths.push(path.clone());
        }
        paths
    }

    /// Loads the pair. The certificate must be valid now, and belong to the key.
    pub(crate) fn load(&self) -> Result<Arc<CertifiedKey>, Error> {
        let bad_certificate = |problem| Error::file("certificate", &self.certificate, problem);
        let bad_key = |problem| Error::file("key", &self.key, problem);
        let chain = certificates(&self.certificate).map_err(bad_certificate)?;
        let key = self.read_key().map_err(bad_key)?;
        let key = rustls::crypto::ring::sign::any_supported_type(&key).map_err(|_| {
            let supported = "use RSA with 2048 to 4096 bits, ECDSA with P-256 or P-384, or Ed25519";
            bad_key(format!("it is damaged or of an unsupported type; {supported}"))
        })?;
        let fields = Fields::parse(&chain[0]).map_err(|_| bad_certificate(damaged()))?;
        if let Some(before) = chain.iter().position(|issuer| Fields::parse(issuer).is_err()) {
            let number = before + 1;
            return Err(bad_certificate(format!(
                "certificate {number} in it is damaged; replace or remove it"
            )));
        }
        if !key.public_key().is_some_and(|public| fields.has_key(&public)) {
            return Err(bad_key(format!(
                "it does not match the certificate {}; give the key of the first certificate in that file",
                self.certificate.display()
            )));
        }
        check_validity(&chain[0]).map_err(bad_certificate)?;
        Ok(Arc::new(CertifiedKey::new(chain, key)))
    }

    fn read_key(&self) -> Result<PrivateKeyDer<'static>, String> {
        let text = read_text(&self.key)?;
        if text.contains("Proc-Type: 4,ENCRYPTED") {
            return Err(format!("it has OpenSSL's legacy encryption; {CONVERT}"));
        }
        // The parser's errors may quote the file.
        let missing =
            |_| "it holds no private key in PEM format; give a PKCS#8, PKCS#1 or SEC1 key".to_owned();
        if !text.contains(ENCRYPTED) {
            return PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(missing);
        }
        // The parser skips labels that it does not know.
        let relabelled = text.replace(ENCRYPTED, "PRIVATE KEY");
        let encrypted = PrivatePkcs8KeyDer::from_pem_slice(relabelled.as_bytes()).map_err(missing)?;
        let encrypted = EncryptedPrivateKeyInfoRef::from_der(encrypted.secret_pkcs8_der()).ok();
        let encrypted = encrypted
            .filter(|key| key.encryption_algorithm.pbes2().is_some())
            .ok_or_else(|| format!("its encryption is not supported; {CONVERT}"))?;
        let password =
            self.password.as_ref().ok_or("it is encrypted; give its password with `--tls-key-password`")?;
        let key = encrypted
            .decrypt(read_password(password)?.expose())
            .map_err(|_| "the password is wrong; check `--tls-key-password`")?;
        Ok(PrivatePkcs8KeyDer::from(key.as_bytes().to_vec()).into())
    }
}

fn read_password(password: &Password) -> Result<Secret, String> {
    match password {
        Password::Text(secret) => Ok(secret.clone()),
        Password::Variable(name) => std::env::var(name).map(Secret::new).map_err(|_| {
            format!("the environment variable \"{}\" for its password is not set; set it", shown(name))
        }),
        Password::File(path) => read_text(path)
            .map(|text| Secret::new(text.trim_end_matches(['\r', '\n'])))
            .map_err(|problem| format!("cannot read the password file {}: {problem}", path.display())),
    }
}

/// Fails with the reason if a certificate is not valid now.
pub(crate) fn check_validity(certificate: &[u8]) -> Result<(), String> {
    let fields = Fields::parse(certificate).map_err(|_| damaged())?;
    fields.check_validity(UnixTime::now()).map_err(|problem| match problem {
        CertificateError::Expired => {
            format!("it expired at {}; replace it with a renewed one", fields.not_after)
        }
        _ => format!("it is not valid before {}; check this machine's clock", fields.not_before),
    })
}

/// Loads trusted certificates. Bundles often hold some that have expired, so one valid certificate is enough.
pub(crate) fn load_authorities(path: &Path) -> Result<Certificates, Error> {
    let bad = |problem| Error::file("CA file", path, problem);
    let all = certificates(path).map_err(bad)?;
    let valid: Certificates = all.iter().filter(|one| check_validity(one).is_ok()).cloned().collect();
    if valid.is_empty() {
        check_validity(&all[0]).map_err(bad)?;
    }
    Ok(valid)
}

/// Returns at least one certificate.
fn certificates(path: &Path) -> Result<Certificates, String> {
    let text = read_text(path)?;
    let all: Result<Certificates, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    match all {
        Ok(all) if all.is_empty() => {
            Err("it holds no certificate in PEM format; give a file with \"-----BEGIN CERTIFICATE-----\""
                .to_owned())
        }
        all => all.map_err(|_| damaged()),
    }
}

fn damaged() -> String {
    "it is damaged or incomplete; check it with `openssl x509 -noout -text -in FILE`".to_owned()
}

fn read_text(path: &Path) -> Result<String, String> {
    let bytes = read(path).map_err(|cause| format!("{cause}; check the path and the file's permissions"))?;
    Ok(String::from_utf8_lossy(&bytes).trim_start_matches('\u{feff}').to_owned())
}

/// Reads a file of at most [`FILE_BYTES_MAX`] bytes.
pub(crate) fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    std::fs::File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(io::Error::other(format!("it exceeds the limit of {FILE_BYTES_MAX} bytes")));
    }
    Ok(bytes)
}

pub(crate) fn encode(label: &str, der: &[u8]) -> String {
    let lines: Vec<String> = der.chunks(LINE_BYTES).map(|line| STANDARD.encode(line)).collect();
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
}
