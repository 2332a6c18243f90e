//! The encoding of messages, with buffers that suit thousands of quiet clients: tonic's own would keep 16 KiB for each
//! telemetry stream.

use std::marker::PhantomData;

use prost::Message;
use tonic::codec::{BufferSettings, Codec};
use tonic_prost::{ProstCodec, ProstDecoder, ProstEncoder};

/// First size of the buffers of a call, in bytes. They grow with its messages; most fit.
const BUFFER_BYTES: usize = 2 << 10;
/// An answer is handed on in pieces of about this size, in bytes, which is tonic's own limit.
pub(super) const PIECE_BYTES: usize = 32 << 10;

/// Encodes answers and decodes requests; the service that is made of `proto/` uses it.
#[derive(Debug)]
pub struct ServiceCodec<T, U>(PhantomData<(T, U)>);

impl<T, U> Default for ServiceCodec<T, U> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<T, U> Codec for ServiceCodec<T, U>
where
    T: Message + Send + 'static,
    U: Message + Default + Send + 'static,
{
    type Encode = T;
    type Decode = U;
    type Encoder = ProstEncoder<T>;
    type Decoder = ProstDecoder<U>;

    fn encoder(&mut self) -> Self::Encoder {
        ProstCodec::<T, U>::raw_encoder(BufferSettings::new(BUFFER_BYTES, PIECE_BYTES))
    }

    fn decoder(&mut self) -> Self::Decoder {
        ProstCodec::<T, U>::raw_decoder(BufferSettings::new(BUFFER_BYTES, PIECE_BYTES))
    }
}
