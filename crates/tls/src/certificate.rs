//! [`Fields`]: the few parts of an X.509 certificate that are needed beside rustls.
//!
//! rustls rejects certificates of version 1, which is what the `openssl x509 -req` command in Apache's TLS guide writes.

use pkcs8::der::asn1::{AnyRef, BitStringRef, GeneralizedTime, UtcTime};
use pkcs8::der::{self, DateTime, Decode as _, Reader as _, SliceReader};
use rustls::CertificateError;
use rustls::pki_types::{SignatureVerificationAlgorithm, UnixTime};

/// The first byte of the optional version.
const VERSION_TAG: u8 = 0xa0;
/// The first byte of the optional extensions.
const EXTENSIONS_TAG: u8 = 0xa3;
/// Object identifiers, in DER.
const EXTENDED_KEY_USAGE: &[u8] = &[6, 3, 0x55, 0x1d, 0x25];
const ANY_USAGE: &[u8] = &[6, 4, 0x55, 0x1d, 0x25, 0];
const SERVER_AUTH: &[u8] = &[6, 8, 0x2b, 6, 1, 5, 5, 7, 3, 1];

/// Parts of a certificate, in DER.
pub struct Fields<'a> {
    pub is_version_1: bool,
    pub subject: &'a [u8],
    pub not_before: DateTime,
    pub not_after: DateTime,
    pub public_key_info: &'a [u8],
    issuer: &'a [u8],
    signed: &'a [u8],
    signature_algorithm: &'a [u8],
    signature: &'a [u8],
}

impl<'a> Fields<'a> {
    pub fn parse(certificate: &'a [u8]) -> Result<Self, CertificateError> {
        Self::decode(certificate).map_err(|_| CertificateError::BadEncoding)
    }

    fn decode(certificate: &'a [u8]) -> der::Result<Self> {
        let mut outer = contents(certificate)?;
        let signed = outer.tlv_bytes()?;
        let signature_algorithm = AnyRef::decode(&mut outer)?.value();
        let signature = BitStringRef::decode(&mut outer)?.raw_bytes();
        let mut fields = contents(signed)?;
        let is_version_1 = fields.peek_byte() != Some(VERSION_TAG);
        // The version, the serial number and the signature algorithm.
        for _ in usize::from(is_version_1)..3 {
            fields.tlv_bytes()?;
        }
        let issuer = fields.tlv_bytes()?;
        let mut validity = contents(fields.tlv_bytes()?)?;
        Ok(Self {
            is_version_1,
            not_before: time(validity.tlv_bytes()?)?,
            not_after: time(validity.tlv_bytes()?)?,
            subject: fields.tlv_bytes()?,
            public_key_info: fields.tlv_bytes()?,
            issuer,
            signed,
            signature_algorithm,
            signature,
        })
    }

    pub fn check_validity(&self, now: UnixTime) -> Result<(), CertificateError> {
        if now.as_secs() < self.not_before.unix_duration().as_secs() {
            return Err(CertificateError::NotValidYet);
        }
        if now.as_secs() > self.not_after.unix_duration().as_secs() {
            return Err(CertificateError::Expired);
        }
        Ok(())
    }

    /// Says whether no extended key usage keeps a server from presenting the certificate.
    pub fn is_for_servers(&self) -> bool {
        let extensions = elements(self.signed).find(|field| field.first() == Some(&EXTENSIONS_TAG));
        let mut extensions = extensions.into_iter().flat_map(elements).flat_map(elements);
        let usages = extensions.find(|extension| elements(extension).next() == Some(EXTENDED_KEY_USAGE));
        // The extension ends with an octet string that holds the list.
        usages.and_then(|extension| elements(extension).last()).is_none_or(|value| {
            elements(value).flat_map(elements).any(|usage| [SERVER_AUTH, ANY_USAGE].contains(&usage))
        })
    }

    /// Says whether the certificate is for the key with this `SubjectPublicKeyInfo`.
    pub fn has_key(&self, public_key_info: &[u8]) -> bool {
        matches!((split_key(self.public_key_info), split_key(public_key_info)), (Ok((_, own)), Ok((_, other))) if own == other)
    }

    /// Says whether the certificate's key signed `message` with one of `algorithms`.
    pub fn has_signed(
        &self,
        message: &[u8],
        signature: &[u8],
        algorithms: &[&dyn SignatureVerificationAlgorithm],
    ) -> bool {
        let Ok((key_algorithm, key)) = split_key(self.public_key_info) else { return false };
        algorithms.iter().any(|algorithm| {
            *algorithm.public_key_alg_id() == *key_algorithm
                && algorithm.verify_signature(key, message, signature).is_ok()
        })
    }

    pub fn is_issued_by(
        &self,
        issuer: &Fields<'_>,
        algorithms: &[&dyn SignatureVerificationAlgorithm],
    ) -> bool {
        let mut algorithms = algorithms.to_vec();
        algorithms.retain(|algorithm| *algorithm.signature_alg_id() == *self.signature_algorithm);
        self.issuer == issuer.subject && issuer.has_signed(self.signed, self.signature, &algorithms)
    }
}

fn contents(sequence: &[u8]) -> der::Result<SliceReader<'_>> {
    SliceReader::new(AnyRef::from_der(sequence)?.value())
}

/// Returns the values inside a value, up to the first that is invalid.
fn elements(value: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut reader = contents(value).ok();
    std::iter::from_fn(move || reader.as_mut()?.tlv_bytes().ok())
}

fn time(encoded: &[u8]) -> der::Result<DateTime> {
    let short = UtcTime::from_der(encoded).map(|time| time.to_date_time());
    short.or_else(|_| GeneralizedTime::from_der(encoded).map(|time| time.to_date_time()))
}

/// Returns the algorithm and the key of a `SubjectPublicKeyInfo`.
fn split_key(public_key_info: &[u8]) -> der::Result<(&[u8], &[u8])> {
    let mut fields = contents(public_key_info)?;
    Ok((AnyRef::decode(&mut fields)?.value(), BitStringRef::decode(&mut fields)?.raw_bytes()))
}
