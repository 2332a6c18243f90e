//! The files of the console, embedded from `ui/`.
//!
//! A path goes in, the file comes out with its type and an ETag made from its content; a browser that has the
//! same content is answered 304. Only a debug build reads them from the checkout, so that an edit needs no build.
//! A client that accepts gzip gets the file compressed; each file is compressed once, at its first such request.

use std::borrow::Cow;
use std::io::Write as _;

use axum::extract::Request;
use axum::http::header::{
    ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_TYPE, ETAG, IF_NONE_MATCH, VARY,
};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use parking_lot::Mutex;
use rmq_lite_admin::Problem;
use rmq_lite_text::coded;

#[cfg(not(ui_from_disk))]
fn content(path: &str) -> Option<Cow<'static, [u8]>> {
    static UI: include_dir::Dir<'static> = include_dir::include_dir!("$CARGO_MANIFEST_DIR/ui");
    Some(UI.get_file(path)?.contents().into())
}

// Keeps Cargo from calling the dependency unused.
#[cfg(ui_from_disk)]
use include_dir as _;

#[cfg(ui_from_disk)]
fn content(path: &str) -> Option<Cow<'static, [u8]>> {
    use std::path::{Component, Path};
    if !Path::new(path).components().all(|part| matches!(part, Component::Normal(_))) {
        return None;
    }
    std::fs::read(Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/ui")).join(path)).ok().map(Cow::from)
}

/// SHA-256 of the import map between its script tags in `ui/index.html`, in base64: the only inline script that
/// the Content-Security-Policy lets run.
pub(super) const IMPORT_MAP_SHA256: &str = "eaj53se8P10O/0QDYDZuEZtEhEL6t6sjgTegTk42THk=";
/// The same for the only inline style, that of the first paint.
pub(super) const SHELL_STYLE_SHA256: &str = "5hdJYz3m5fhKM6ma6gPyXa+yOV1Hx4L6NqwsshUS03w=";

/// Answers a request for a file of the console; `/` is `index.html`.
pub(super) async fn file(request: Request) -> Response {
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        let text = coded!("file-read-only", "the console's files support only GET and HEAD");
        return Problem::new(StatusCode::METHOD_NOT_ALLOWED, text).into_response();
    }
    let path = match request.uri().path().trim_start_matches('/') {
        "" => "index.html",
        path => path,
    };
    match (content(path), content_type(path)) {
        (Some(content), Some(kind)) => respond(path, content, kind, request.headers()),
        _ => Problem::not_found(coded!(
            "file-not-found",
            "\"/{path}\" not found; the console is at / and the API at /api/v1/",
            path
        ))
        .into_response(),
    }
}

fn respond(path: &str, content: Cow<'static, [u8]>, kind: &'static str, request: &HeaderMap) -> Response {
    let (checksum, is_gzip) = (crc32fast::hash(&content), accepts_gzip(request));
    let tag = format!("\"{checksum:08x}-{:x}{}\"", content.len(), if is_gzip { "-gzip" } else { "" });
    let known = request.get(IF_NONE_MATCH).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let same = known
        .split(',')
        .any(|one| matches!(one.trim().trim_start_matches("W/"), one if one == tag || one == "*"));
    let mut response = if same {
        StatusCode::NOT_MODIFIED.into_response()
    } else if is_gzip {
        ([(CONTENT_TYPE, kind), (CONTENT_ENCODING, "gzip")], compressed(path, checksum, &content))
            .into_response()
    } else {
        ([(CONTENT_TYPE, HeaderValue::from_static(kind))], content).into_response()
    };
    let headers = response.headers_mut();
    headers.insert(ETAG, HeaderValue::from_str(&tag).expect("hex digits in quotes"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    headers.insert(VARY, HeaderValue::from_static("Accept-Encoding"));
    response
}

/// Says whether `Accept-Encoding` gives `gzip`, or else `*`, a weight above zero.
fn accepts_gzip(request: &HeaderMap) -> bool {
    let weight = |wanted: &str| {
        let lines = request.get_all(ACCEPT_ENCODING).iter().filter_map(|line| line.to_str().ok());
        lines.flat_map(|line| line.split(',')).find_map(|item| {
            let (coding, parameter) = item.split_once(';').unwrap_or((item, "q=1"));
            let weight = parameter.split_once('=').and_then(|(_, weight)| weight.trim().parse::<f32>().ok());
            coding.trim().eq_ignore_ascii_case(wanted).then_some(weight.unwrap_or(0.0))
        })
    };
    weight("gzip").or_else(|| weight("*")).is_some_and(|weight| weight > 0.0)
}

/// Returns a file compressed with gzip. The checksum detects an edit in a debug build.
fn compressed(path: &str, checksum: u32, content: &[u8]) -> Bytes {
    /// One entry for each file name, however a request spells the path.
    static CACHE: Mutex<Vec<(String, u32, Bytes)>> = Mutex::new(Vec::new());
    let name = path.rsplit('/').next().unwrap_or(path);
    if let Some((.., bytes)) = CACHE.lock().iter().find(|(known, sum, _)| known == name && *sum == checksum) {
        return bytes.clone();
    }
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    let written = encoder.write_all(content).and_then(|()| encoder.finish());
    let bytes = Bytes::from(written.expect("writing to memory cannot fail"));
    let mut cache = CACHE.lock();
    cache.retain(|(known, ..)| known != name);
    cache.push((name.to_owned(), checksum, bytes.clone()));
    bytes
}

/// Returns the type of a file that browsers may have; notes and checksums stay inside.
fn content_type(path: &str) -> Option<&'static str> {
    Some(match path.rsplit_once('.')?.1 {
        "html" => "text/html; charset=utf-8",
        "js" => "text/javascript; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "svg" => "image/svg+xml",
        "txt" => "text/plain; charset=utf-8",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use std::fmt::Write;

    use sha2::{Digest, Sha256};

    use super::*;

    fn base64(bytes: &[u8]) -> String {
        const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
        let digits = |three: &[u8]| {
            let number =
                three.iter().fold(0u32, |sum, byte| sum << 8 | u32::from(*byte)) << (8 * (3 - three.len()));
            let digit = |at: usize| DIGITS[number as usize >> (18 - 6 * at) & 63] as char;
            (0..4).map(|at| if at <= three.len() { digit(at) } else { '=' }).collect::<String>()
        };
        bytes.chunks(3).map(digits).collect()
    }

    fn text(path: &str) -> String {
        String::from_utf8(content(path).unwrap().into()).unwrap()
    }

    #[test]
    fn gzip_is_used_only_if_accepted() {
        let respond = |headers: &[(_, &str)]| {
            let headers = headers.iter().map(|(name, value)| (Clone::clone(name), value.parse().unwrap()));
            respond("app.js", content("app.js").unwrap(), "text/javascript", &headers.collect())
        };
        let plain = respond(&[]).headers()[ETAG].to_str().unwrap().to_owned();
        for (accepted, is_gzip) in [
            ("gzip, deflate, br", true),
            ("br, GZIP ; q=0.5", true),
            ("*", true),
            ("gzip;q=0", false),
            ("*, gzip; q=0.000", false),
            ("identity", false),
            ("", false),
        ] {
            let response = respond(&[(ACCEPT_ENCODING, accepted)]);
            assert_eq!(response.headers().contains_key(CONTENT_ENCODING), is_gzip, "{accepted}");
            let cached = respond(&[(ACCEPT_ENCODING, accepted), (IF_NONE_MATCH, &plain)]);
            assert_eq!(cached.status() == StatusCode::NOT_MODIFIED, !is_gzip, "{accepted}");
            assert_eq!(cached.headers()[VARY], "Accept-Encoding");
        }
    }

    #[test]
    fn a_file_is_compressed_once_until_it_changes() {
        let first = compressed("cached.txt", 1, b"one");
        assert_eq!(first.as_ptr(), compressed("cached.txt", 1, b"one").as_ptr());
        assert_ne!(first, compressed("cached.txt", 2, b"two"));
    }

    #[test]
    fn no_path_leaves_the_consoles_directory() {
        assert!(content("app.js").is_some());
        for path in
            ["../Cargo.toml", "vendor/../../Cargo.toml", concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml")]
        {
            assert!(content(path).is_none(), "{path}");
        }
    }

    /// The policy names the import map and the style that the page has; without that browsers ignore them.
    #[test]
    fn what_is_inline_is_in_the_policy() {
        let page = text("index.html");
        let map =
            page.split_once("<script type=\"importmap\">").unwrap().1.split_once("</script>").unwrap().0;
        assert_eq!(base64(&Sha256::digest(map)), IMPORT_MAP_SHA256);
        assert_eq!(page.matches("<script").count(), 2, "one import map and one module, nothing else inline");
        let style = page.split_once("<style>").unwrap().1.split_once("</style>").unwrap().0;
        assert_eq!(base64(&Sha256::digest(style)), SHELL_STYLE_SHA256);
        assert!(
            !page.contains("style=") && page.matches("<style").count() == 1,
            "the policy lets no other inline style through"
        );
    }

    /// Vendored files match the list of checksums, and no other file is among them.
    #[test]
    fn vendored_files_are_unchanged() {
        let sums = text("vendor/SHA256SUMS");
        let mut listed: Vec<&str> = Vec::new();
        for line in sums.lines() {
            let (sum, name) = line.split_once("  ").unwrap();
            let digest = Sha256::digest(content(&format!("vendor/{name}")).unwrap());
            let hex = digest.iter().fold(String::new(), |mut hex, byte| {
                write!(hex, "{byte:02x}").unwrap();
                hex
            });
            assert_eq!(hex, sum, "{name}");
            listed.push(name);
        }
        for file in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/ui/vendor")).unwrap() {
            let name = file.unwrap().file_name();
            let name = name.to_str().unwrap();
            assert!(
                listed.contains(&name) || ["SHA256SUMS", "README.md"].contains(&name),
                "{name} is not listed"
            );
        }
    }

    /// Every file that the page loads exists and has a type.
    #[test]
    fn the_page_names_files_that_exist() {
        let page = text("index.html");
        for path in page.split('"').filter_map(|piece| piece.strip_prefix('/')) {
            if path.starts_with("api/") {
                continue;
            }
            assert!(content(path).is_some() && content_type(path).is_some(), "{path}");
        }
    }
}
