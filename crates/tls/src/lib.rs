//! Certificates, keys and TLS settings.

/// Returns 256 random bits from the operating system, in hexadecimal digits.
pub fn random_token() -> String {
    let mut bytes = [0; 32];
    let random = rustls::crypto::ring::default_provider().secure_random;
    random.fill(&mut bytes).expect("the operating system provides random bytes");
    bytes.map(|byte| format!("{byte:02x}")).concat()
}
