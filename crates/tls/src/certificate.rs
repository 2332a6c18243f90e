//! [`Fields`]: the few parts of an X.509 certificate that are needed beside rustls.
//!
//! rustls rejects certificates of version 1, which is what the `openssl x509 -req` command in Apache's TLS guide writes.

use pkcs8::der::asn1::{AnyRef, BitStringRef, GeneralizedTime, UtcTime};
use pkcs8::der::{self, DateTime, Decode as _, Reader as _, SliceReader};
use rustls::CertificateError;
use rustls::pki_types::{SignatureVerificationAlgorithm, UnixTime};

/// The first byte of the optional version.
const VERSION_TAG: u8 = 0xa0;

/// Parts of a certificate, in DER.
pub(crate) struct Fields<'a> {
    pub(crate) is_version_1: bool,
    pub(crate) subject: &'a [u8],
    pub(crate) not_before: DateTime,
    pub(crate) not_after: DateTime,
    pub(crate) public_key_info: &'a [u8],
    issuer: &'a [u8],
    signed: &'a [u8],
    signature_algorithm: &'a [u8],
    signature: &'a [u8],
}

impl<'a> Fields<'a> {
    pub(crate) fn parse(certificate: &'a [u8]) -> Result<Self, CertificateError> {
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

    pub(crate) fn check_validity(&self, now: UnixTime) -> Result<(), CertificateError> {
        if now.as_secs() < self.not_before.unix_duration().as_secs() {
            return Err(CertificateError::NotValidYet);
        }
        if now.as_secs() > self.not_after.unix_duration().as_secs() {
            return Err(CertificateError::Expired);
        }
        Ok(())
    }

    /// Says whether the certificate is for the key with this `SubjectPublicKeyInfo`.
    pub(crate) fn has_key(&self, public_key_info: &[u8]) -> bool {
        matches!((split_key(self.public_key_info), split_key(public_key_info)), (Ok((_, own)), Ok((_, other))) if own == other)
    }

    /// Says whether the certificate's key signed `message` with one of `algorithms`.
    pub(crate) fn has_signed(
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

    pub(crate) fn is_issued_by(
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

fn time(encoded: &[u8]) -> der::Result<DateTime> {
    let short = UtcTime::from_der(encoded).map(|time| time.to_date_time());
    short.or_else(|_| GeneralizedTime::from_der(encoded).map(|time| time.to_date_time()))
}

/// Returns the algorithm and the key of a `SubjectPublicKeyInfo`.
fn split_key(public_key_info: &[u8]) -> der::Result<(&[u8], &[u8])> {
    let mut fields = contents(public_key_info)?;
    Ok((AnyRef::decode(&mut fields)?.value(), BitStringRef::decode(&mut fields)?.raw_bytes()))
}
