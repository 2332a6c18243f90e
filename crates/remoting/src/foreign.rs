//! Recognizes clients at the wrong port, and answers those of another protocol so that they show the reason to a person.
//!
//! A browser, `curl` or a probe speaks HTTP/1 and is told where the console is; a gRPC client begins with the preface
//! of HTTP/2 and shows the text of a GOAWAY frame. The role behind the port hears of each ([`super::Service::mistaken`]).

use rmq_lite_protocol::wire::code::request;

/// How the preface of HTTP/2 begins.
const HTTP2: &[u8] = b"PRI ";
/// How requests of HTTP/1 begin.
const HTTP1: [&[u8]; 8] = [b"GET ", b"HEAD", b"POST", b"PUT ", b"DELE", b"OPTI", b"PATC", b"CONN"];

/// What a port of a server is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// A NameServer, with which clients of the remoting protocol begin.
    NameServer,
    /// A broker, which they find by the NameServer.
    Broker,
    /// Clients of 5.x, which speak gRPC.
    Grpc,
    /// The console and the HTTP interface.
    Console,
}

impl Purpose {
    /// Returns the port that a request was meant for which the port that got it does not serve; `None` where nobody can
    /// tell.
    pub(super) fn of_request(code: i32) -> Option<Self> {
        match code {
            request::GET_ROUTEINFO_BY_TOPIC | request::GET_BROKER_CLUSTER_INFO => Some(Self::NameServer),
            request::HEART_BEAT | request::SEND_MESSAGE_V2 | request::UPDATE_AND_CREATE_TOPIC => {
                Some(Self::Broker)
            }
            _ => None,
        }
    }
}

/// A protocol that is not served at a remoting port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Foreign {
    /// The protocol of browsers.
    #[error("received an HTTP/1 request, but this port serves the RocketMQ remoting protocol")]
    Http1,
    /// The protocol below gRPC.
    #[error("received an HTTP/2 (gRPC) request, but this port serves the RocketMQ remoting protocol")]
    Http2,
}

impl Foreign {
    /// Recognizes a protocol by the first bytes of a connection.
    pub(super) fn of(bytes: &[u8]) -> Option<Self> {
        if bytes.starts_with(HTTP2) {
            return Some(Self::Http2);
        }
        HTTP1.iter().any(|method| bytes.starts_with(method)).then_some(Self::Http1)
    }

    /// Returns the port at which this protocol is served.
    pub(super) fn purpose(self) -> Purpose {
        match self {
            Self::Http1 => Purpose::Console,
            Self::Http2 => Purpose::Grpc,
        }
    }

    /// Returns the answer to send before the connection is closed; `console` is the console's address, if there is one.
    pub(super) fn answer(self, console: Option<&str>) -> Vec<u8> {
        let mut text = self.to_string();
        if let Some(console) = console {
            text = format!("{text}; the console is at {console}");
        }
        match self {
            Self::Http1 => format!(
                "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: {}\r\n\
                 Connection: close\r\n\r\n{text}\n",
                text.len() + 1
            )
            .into_bytes(),
            Self::Http2 => go_away(&text),
        }
    }
}

/// Returns the HTTP/2 frames that end a connection before any call; gRPC clients show `text`.
pub fn go_away(text: &str) -> Vec<u8> {
    // SETTINGS without a setting, which must come first; then GOAWAY: no stream was served, error 1.
    let mut frames = vec![0, 0, 0, 4, 0, 0, 0, 0, 0];
    frames.extend(&(8 + text.len() as u32).to_be_bytes()[1..]);
    frames.extend([7, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]);
    frames.extend(text.as_bytes());
    frames
}
