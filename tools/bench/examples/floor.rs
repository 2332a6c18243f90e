//! The floor: a server that does nothing but speak, so that `make bench` knows what a message costs before
//! anybody stores it.
//!
//! In: SEND_MESSAGE_V2, SEND_MESSAGE and PULL_MESSAGE frames with JSON headers. Out: answers of the size that
//! Apache's have; a pull gets 32 prepared message records, from a stretch of memory too large for the
//! processor's caches, as a backlog is. A thread per connection reads what is there, scans
//! each header for code and opaque, and writes all answers of one read at once. It validates nothing, keeps nothing
//! and serves nobody but the load generator.
//!
//! With a FILE, the records of a pull come out of that mapped file, in which they stand as far apart as those of one
//! queue among 32 do in a log.
//!
//! With `--relay` it measures delivery instead: every pull is held until the next send, whatever its queue. The sender's
//! thread writes that body to the consumer before it responds to the send. GET_MAX_OFFSET always returns 1.
//!
//! With `--store` it puts each message into a minimal [`Store`] in a new DIRECTORY.
//!
//! With `--backlog` it serves each pull the records of its queue from a broker's commit log file LOG.
//!
//! With `--followers` it passes each request on to two other floors, and responds when the first one has.
//!
//! `floor [--relay] [--store DIRECTORY] [--backlog LOG] [--followers ADDRESS ADDRESS] [PORT [BODY_BYTES [FILE]]]` prints
//! `floor listens on 127.0.0.1:PORT`.

use std::collections::VecDeque;
use std::error::Error;
use std::fs::{self, File};
use std::io::{IoSlice, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use memchr::memmem;
use memmap2::Mmap;
use rmq_lite_bench_tools::backlog::Backlog;
use rmq_lite_bench_tools::followers::Followers;
use rmq_lite_bench_tools::store::{Message, Store};

/// A read buffer at first, and the size up to which it grows when a read fills it.
const READ_BYTES: (usize, usize) = (4 * 1024, 256 * 1024);
const FRAME_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Larger than any level of cache.
const PREPARED_BYTES: usize = 256 * 1024 * 1024;
const PULL_MESSAGE: u64 = 11;
const GET_MAX_OFFSET: u64 = 30;
const PULL_NOT_FOUND: u64 = 19;
const PULL_BATCH: usize = 32;
/// Queues whose messages take turns in a log: as many as `make bench` pulls.
const QUEUES: usize = 32;
const PIECES_MAX: usize = 1_024;

fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1).peekable();
    IS_RELAY.store(arguments.next_if_eq("--relay").is_some(), Ordering::Relaxed);
    if arguments.next_if_eq("--store").is_some() {
        let store = Store::create(arguments.next().ok_or("--store needs a directory")?.as_ref())?;
        STORE.get_or_init(|| store);
    }
    if arguments.next_if_eq("--backlog").is_some() {
        let backlog = Backlog::open(arguments.next().ok_or("--backlog needs a file")?.as_ref())?;
        BACKLOG.get_or_init(|| backlog);
    }
    let mut followers = None;
    if arguments.next_if_eq("--followers").is_some() {
        let (first, second) =
            arguments.next().zip(arguments.next()).ok_or("--followers needs two addresses")?;
        followers = Some([first.parse()?, second.parse()?]);
    }
    let port = arguments.next().map_or(Ok(0), |text| text.parse())?;
    let body_bytes = arguments.next().map_or(Ok(1_024), |text| text.parse())?;
    let mut prepared = Prepared::new(body_bytes);
    if let Some(path) = arguments.next() {
        prepared.move_to(&path)?;
    }
    let prepared = Arc::new(prepared);
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
    println!("floor listens on {}", listener.local_addr()?);
    for (stream, number) in listener.incoming().zip(0..) {
        let (stream, prepared) = (stream?, Arc::clone(&prepared));
        let followers = followers.map(Followers::connect).transpose()?;
        std::thread::spawn(move || {
            // A peer that goes away ends its thread; there is nobody to tell.
            let _ = Connection::new(stream, prepared, number).and_then(|it| it.serve(followers));
            Waiting::lock().pulls.retain(|(owner, ..)| *owner != number);
        });
    }
    Ok(())
}

/// Message records for pulls.
struct Prepared {
    records: Box<dyn AsRef<[u8]> + Send + Sync>,
    record_bytes: usize,
    /// In how many queues they are: those of a batch stand so many records apart.
    queues: usize,
}

impl Prepared {
    fn new(body_bytes: usize) -> Self {
        let record = record(&vec![b'x'; body_bytes]);
        let records = record.repeat((PREPARED_BYTES / record.len()).max(QUEUES * PULL_BATCH));
        Self { records: Box::new(records), record_bytes: record.len(), queues: 1 }
    }

    /// Moves the records to a file, as the log of many queues.
    fn move_to(&mut self, path: &str) -> Result<(), Box<dyn Error>> {
        fs::write(path, (*self.records).as_ref())?;
        #[allow(unsafe_code)]
        // SAFETY: nobody else has the file, and it is never written again.
        let records = unsafe { Mmap::map(&File::open(path)?)? };
        (self.records, self.queues) = (Box::new(records), QUEUES);
        Ok(())
    }

    fn batch_bytes(&self) -> usize {
        self.record_bytes * PULL_BATCH
    }

    /// Adds the pieces of a batch of a queue; there is one for any numbers.
    fn push<'a>(&'a self, (queue, batch): (usize, usize), pieces: &mut Vec<IoSlice<'a>>) {
        let records = (*self.records).as_ref();
        let batches = records.len() / self.batch_bytes() / self.queues;
        if self.queues == 1 {
            // Queues start far from each other.
            let start = (batch + queue * 97) % batches * self.batch_bytes();
            pieces.push(IoSlice::new(&records[start..start + self.batch_bytes()]));
            return;
        }
        let first = batch % batches * PULL_BATCH;
        pieces.extend((first..first + PULL_BATCH).map(|record| {
            let start = (record * self.queues + queue % self.queues) * self.record_bytes;
            IoSlice::new(&records[start..start + self.record_bytes])
        }));
    }
}

/// Held pulls, or the records that came while there was none.
struct Waiting {
    /// Each with the number and the socket of its connection, and its opaque.
    pulls: VecDeque<(u64, Arc<TcpStream>, u64)>,
    records: Vec<u8>,
}

static WAITING: Mutex<Waiting> = Mutex::new(Waiting { pulls: VecDeque::new(), records: Vec::new() });
static IS_RELAY: AtomicBool = AtomicBool::new(false);
static BACKLOG: OnceLock<Backlog<'static>> = OnceLock::new();
static STORE: OnceLock<Store> = OnceLock::new();

impl Waiting {
    fn lock() -> MutexGuard<'static, Self> {
        WAITING.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends the waiting records to the oldest held pull, if there are both.
    fn deliver(&mut self) {
        let Some((_, stream, opaque)) = self.pulls.pop_front_if(|_| !self.records.is_empty()) else { return };
        let mut answer = Vec::with_capacity(512 + self.records.len());
        push_response(&mut answer, self.records.len(), |out| pull_header(out, opaque, 0));
        answer.append(&mut self.records);
        // Its own thread notices a peer that has gone.
        let _ = (&*stream).write_all(&answer);
    }

    /// Adds a message. Records that no pull takes are dropped before they outgrow a frame.
    fn add(&mut self, body: &[u8]) {
        if self.records.len() + body.len() > FRAME_BYTES_MAX / 2 {
            self.records.clear();
        }
        self.records.append(&mut record(body));
        self.deliver();
    }
}

struct Connection {
    stream: Arc<TcpStream>,
    prepared: Arc<Prepared>,
    /// Counts the connections, so that each pulls from elsewhere.
    number: u64,
    answers: Vec<u8>,
    /// Each with its position in `answers`.
    batches: Vec<(usize, Batch)>,
}

/// The body of a pull's response.
enum Batch {
    /// The number of a queue, and of the batch in it.
    Prepared((usize, usize)),
    Records(&'static [&'static [u8]]),
}

impl Connection {
    fn new(stream: TcpStream, prepared: Arc<Prepared>, number: u64) -> Result<Self, Box<dyn Error>> {
        stream.set_nodelay(true)?;
        Ok(Self { stream: Arc::new(stream), prepared, number, answers: Vec::new(), batches: Vec::new() })
    }

    fn serve(mut self, mut followers: Option<Followers>) -> Result<(), Box<dyn Error>> {
        let mut buffer = vec![0; READ_BYTES.0];
        let (mut start, mut end) = (0, 0);
        loop {
            if end == buffer.len() {
                buffer.resize(buffer.len() * 2, 0);
            }
            let count = (&*self.stream).read(&mut buffer[end..])?;
            if count == 0 {
                return Ok(());
            }
            end += count;
            if end == buffer.len() && end < READ_BYTES.1 {
                buffer.resize(end * 2, 0);
            }
            let mut frames = 0;
            while let Some((header, body)) = frame(&buffer[start..end])? {
                self.answer(header, body).ok_or("an incomplete header, or a full store")?;
                start += 8 + header.len() + body.len();
                frames += 1;
            }
            if let Some(followers) = &mut followers {
                followers.replicate(&buffer[..start], frames)?;
            }
            buffer.copy_within(start..end, 0);
            (start, end) = (0, end - start);
            self.flush()?;
        }
    }

    fn answer(&mut self, header: &[u8], body: &[u8]) -> Option<()> {
        let (code, opaque) = (number(header, b"\"code\":")?, number(header, b"\"opaque\":")?);
        if code == GET_MAX_OFFSET {
            push_response(&mut self.answers, 0, |out| {
                write!(
                    out,
                    "{{\"code\":0,\"extFields\":{{\"offset\":\"1\"}},\"flag\":1,\"opaque\":{opaque}}}"
                )
            });
        } else if code != PULL_MESSAGE {
            if let Some(store) = STORE.get() {
                store.put(message(header, body)?).ok()?;
            }
            if IS_RELAY.load(Ordering::Relaxed) {
                Waiting::lock().add(body);
            }
            push_response(&mut self.answers, 0, |out| send_header(out, opaque));
        } else if IS_RELAY.load(Ordering::Relaxed) {
            let mut waiting = Waiting::lock();
            waiting.pulls.push_back((self.number, self.stream.clone(), opaque));
            waiting.deliver();
        } else if let Some(backlog) = BACKLOG.get() {
            self.pull_from(backlog, header, opaque)?;
        } else {
            let queue_offset = number(header, b"\"queueOffset\":\"")?;
            let next = queue_offset + PULL_BATCH as u64;
            push_response(&mut self.answers, self.prepared.batch_bytes(), |out| {
                pull_header(out, opaque, next)
            });
            // The opaque stands for the queue, of which each connection has its own.
            let queue = opaque % 1_024 + self.number * 8;
            let batch = queue_offset as usize / PULL_BATCH;
            self.batches.push((self.answers.len(), Batch::Prepared((queue as usize, batch))));
        }
        Some(())
    }

    fn pull_from(&mut self, backlog: &'static Backlog<'_>, header: &[u8], opaque: u64) -> Option<()> {
        let rest = after(header, b"\"topic\":\"")?;
        let (topic, rest) = rest.split_at(memchr::memchr(b'"', rest)?);
        let (queue_id, offset) = (number(rest, b"\"queueId\":\"")?, number(rest, b"\"queueOffset\":\"")?);
        let records = backlog.read(topic, queue_id as u32, offset as usize, PULL_BATCH);
        push_response(&mut self.answers, records.iter().map(|record| record.len()).sum(), |out| {
            if records.is_empty() {
                return write!(out, "{{\"code\":{PULL_NOT_FOUND},\"flag\":1,\"opaque\":{opaque}}}");
            }
            pull_header(out, opaque, offset + records.len() as u64)
        });
        self.batches.push((self.answers.len(), Batch::Records(records)));
        Some(())
    }

    fn flush(&mut self) -> Result<(), Box<dyn Error>> {
        if self.batches.is_empty() {
            (&*self.stream).write_all(&self.answers)?;
        } else {
            let mut pieces = Vec::with_capacity(self.batches.len() * 2);
            let mut from = 0;
            for (at, batch) in self.batches.drain(..) {
                pieces.push(IoSlice::new(&self.answers[from..at]));
                match batch {
                    Batch::Prepared(batch) => self.prepared.push(batch, &mut pieces),
                    Batch::Records(records) => pieces.extend(records.iter().copied().map(IoSlice::new)),
                }
                from = at;
            }
            let mut rest = &mut pieces[..];
            while !rest.is_empty() {
                let count = rest.len().min(PIECES_MAX);
                let written = (&*self.stream).write_vectored(&rest[..count])?;
                IoSlice::advance_slices(&mut rest, written);
            }
        }
        self.answers.clear();
        Ok(())
    }
}

/// Appends the lengths and the header of a response, whose body of this many bytes must follow.
fn push_response(
    out: &mut Vec<u8>,
    body_bytes: usize,
    header: impl FnOnce(&mut Vec<u8>) -> std::io::Result<()>,
) {
    let start = out.len();
    out.extend_from_slice(&[0; 8]);
    header(out).expect("a vector grows as needed");
    let header_bytes = out.len() - start - 8;
    out[start..start + 4].copy_from_slice(&((4 + header_bytes + body_bytes) as u32).to_be_bytes());
    out[start + 4..start + 8].copy_from_slice(&(header_bytes as u32).to_be_bytes());
}

fn pull_header(out: &mut Vec<u8>, opaque: u64, next: u64) -> std::io::Result<()> {
    write!(
        out,
        "{{\"code\":0,\"extFields\":{{\"suggestWhichBrokerId\":\"0\",\"nextBeginOffset\":\"{next}\",\
         \"minOffset\":\"0\",\"maxOffset\":\"9999999999\",\"topicSysFlag\":\"0\",\
         \"groupSysFlag\":\"0\"}},\"flag\":1,\"language\":\"JAVA\",\"opaque\":{opaque},\
         \"remark\":\"FOUND\",\"serializeTypeCurrentRPC\":\"JSON\",\"version\":479}}"
    )
}

fn send_header(out: &mut Vec<u8>, opaque: u64) -> std::io::Result<()> {
    write!(
        out,
        "{{\"code\":0,\"extFields\":{{\"queueId\":\"0\",\"TRACE_ON\":\"true\",\
         \"MSG_REGION\":\"DefaultRegion\",\"msgId\":\"7F00000100002A9F0000000000000000\",\
         \"queueOffset\":\"0\",\"transactionId\":\"00000000000000000000000000000000\"}},\"flag\":1,\
         \"language\":\"JAVA\",\"opaque\":{opaque},\"serializeTypeCurrentRPC\":\"JSON\",\
         \"version\":479}}"
    )
}

/// Header and body of a frame.
type Frame<'a> = (&'a [u8], &'a [u8]);

/// Splits the first frame off; `None` while it is incomplete.
fn frame(input: &[u8]) -> Result<Option<Frame<'_>>, Box<dyn Error>> {
    let Some(prefix) = input.first_chunk::<8>() else { return Ok(None) };
    let total = u32::from_be_bytes([prefix[0], prefix[1], prefix[2], prefix[3]]) as usize;
    let header_bytes = u32::from_be_bytes([0, prefix[5], prefix[6], prefix[7]]) as usize;
    if total > FRAME_BYTES_MAX || total < 4 + header_bytes {
        return Err("a frame whose lengths cannot be".into());
    }
    Ok(input.get(8..4 + total).map(|rest| rest.split_at(header_bytes)))
}

fn after<'a>(header: &'a [u8], name: &[u8]) -> Option<&'a [u8]> {
    Some(&header[memmem::find(header, name)? + name.len()..])
}

fn number(header: &[u8], name: &[u8]) -> Option<u64> {
    let digits = after(header, name)?.iter().take_while(|byte| byte.is_ascii_digit()).take(18);
    Some(digits.fold(0, |value, digit| value * 10 + u64::from(digit - b'0')))
}

/// Reads the message of a SEND_MESSAGE_V2 request. Its properties keep their JSON escapes.
fn message<'a>(header: &'a [u8], body: &'a [u8]) -> Option<Message<'a>> {
    // The load generator writes the fields in this order.
    let (topic, rest) = text(header, b'b')?;
    let (queue_id, rest) = text(rest, b'e')?;
    let (properties, _) = text(rest, b'i')?;
    let key = properties.strip_prefix(br"UNIQ_KEY\u0001")?;
    Some(Message {
        topic: str::from_utf8(topic).ok()?,
        queue_id: str::from_utf8(queue_id).ok()?.parse().ok()?,
        key: &key[..memchr::memchr(b'\\', key)?],
        properties,
        body,
    })
}

/// Returns the value of a field whose name is one letter, and what follows it.
fn text(header: &[u8], name: u8) -> Option<(&[u8], &[u8])> {
    let start = [b'"', name, b'"', b':', b'"'];
    let rest = &header[header.windows(start.len()).position(|window| window == start)? + start.len()..];
    Some(rest.split_at(memchr::memchr(b'"', rest)?))
}

/// One message record as a consumer gets it: 88 bytes of fixed fields, body, topic and properties.
fn record(body: &[u8]) -> Vec<u8> {
    let mut record = vec![0; 88];
    record[4..8].copy_from_slice(&0xDAA3_20A7_u32.to_be_bytes());
    record[84..88].copy_from_slice(&(body.len() as u32).to_be_bytes());
    record.extend_from_slice(body);
    let properties = [b'p'; 90];
    record.extend_from_slice(b"\x05floor");
    record.extend_from_slice(&(properties.len() as u16).to_be_bytes());
    record.extend_from_slice(&properties);
    let size = record.len() as u32;
    record[..4].copy_from_slice(&size.to_be_bytes());
    record
}
