//! Certificates, keys and TLS settings.
//!
//! [`Settings`] come from flags and Apache's `tls.*` keys. [`ServerTls`] loads the files that they name, reloads them, and
//! configures every port of a server. [`ClientTls`] is the other end.

pub mod authority;
#[doc(hidden)] // public for fuzzing
pub mod certificate;
mod client;
mod error;
mod failure;
mod password;
mod pem;
mod server;
pub mod settings;
mod trust;
mod watched;

pub use client::{ClientSettings, ClientStream, ClientTls, Protocol};
pub use error::Error;
pub use failure::explain;
pub use password::Password;
pub use server::{PeerStream, ServerTls, channel_binding};
pub use settings::{Mode, Settings};

/// Returns the cryptography for TLS.
#[expect(deprecated, reason = "the provider with post-quantum algorithms is much slower to build")]
pub fn provider() -> rustls::crypto::CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// Returns 256 random bits from the operating system, in hexadecimal digits.
pub fn random_token() -> String {
    let mut bytes = [0; 32];
    let random = provider().secure_random;
    random.fill(&mut bytes).expect("the operating system provides random bytes");
    bytes.map(|byte| format!("{byte:02x}")).concat()
}
