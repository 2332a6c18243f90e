//! The least that a leader of three must do before it acknowledges: pass the requests to one follower and wait for it.
//!
//! The other follower gets them in batches, as from a busy rmq-lite. A follower is any server that responds to each frame with one
//! frame. There are no terms, elections, journal or timers, so an incomplete batch waits for further requests.

use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};

/// About what one producer sends during one of rmq-lite's batches.
const BATCH_BYTES: usize = 16 << 10;

/// A connection to each of two followers.
#[derive(Debug)]
pub struct Followers {
    fast: Follower,
    slow: Follower,
    batch: Vec<u8>,
    batch_frames: usize,
}

#[derive(Debug)]
struct Follower {
    stream: BufReader<TcpStream>,
    unconfirmed: usize,
}

impl Followers {
    /// Connects to both followers.
    pub fn connect([fast, slow]: [SocketAddr; 2]) -> io::Result<Self> {
        Ok(Self {
            fast: Follower::connect(fast)?,
            slow: Follower::connect(slow)?,
            batch: Vec::new(),
            batch_frames: 0,
        })
    }

    /// Passes `count` frames on, and returns when the first follower has responded to all of them.
    pub fn replicate(&mut self, frames: &[u8], count: usize) -> io::Result<()> {
        self.fast.send(frames, count)?;
        self.batch.extend_from_slice(frames);
        self.batch_frames += count;
        if self.batch.len() >= BATCH_BYTES {
            self.slow.await_responses()?;
            self.slow.send(&self.batch, std::mem::take(&mut self.batch_frames))?;
            self.batch.clear();
        }
        self.fast.await_responses()
    }
}

impl Follower {
    fn connect(address: SocketAddr) -> io::Result<Self> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        Ok(Self { stream: BufReader::new(stream), unconfirmed: 0 })
    }

    fn send(&mut self, frames: &[u8], count: usize) -> io::Result<()> {
        self.unconfirmed += count;
        self.stream.get_mut().write_all(frames)
    }

    fn await_responses(&mut self) -> io::Result<()> {
        for _ in 0..std::mem::take(&mut self.unconfirmed) {
            let mut length = [0; 4];
            self.stream.read_exact(&mut length)?;
            let length = u32::from_be_bytes(length).into();
            if io::copy(&mut self.stream.by_ref().take(length), &mut io::sink())? < length {
                return Err(ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, Shutdown, TcpListener};

    use super::*;

    const RESPONSE: &[u8] = b"\0\0\0\x02ok";

    fn group() -> (Followers, [TcpStream; 2]) {
        let listeners = [(); 2].map(|()| TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap());
        let followers = Followers::connect(listeners.each_ref().map(|it| it.local_addr().unwrap())).unwrap();
        (followers, listeners.map(|it| it.accept().unwrap().0))
    }

    #[test]
    fn the_second_follower_gets_whole_batches() {
        let (mut followers, [mut fast, slow]) = group();
        let requests = ["a", "b", "c"].map(|letter| letter.repeat(BATCH_BYTES / 2));
        for request in &requests {
            fast.write_all(RESPONSE).unwrap();
            followers.replicate(request.as_bytes(), 1).unwrap();
        }
        drop(followers);
        assert_eq!(io::read_to_string(fast).unwrap(), requests.concat());
        assert_eq!(io::read_to_string(slow).unwrap(), requests[..2].concat());
    }

    #[test]
    fn each_request_needs_a_whole_response() {
        let (mut followers, [mut fast, _slow]) = group();
        fast.write_all(&[RESPONSE, &RESPONSE[..5]].concat()).unwrap();
        fast.shutdown(Shutdown::Write).unwrap();
        assert_eq!(followers.replicate(b"two requests", 2).unwrap_err().kind(), ErrorKind::UnexpectedEof);
    }
}
