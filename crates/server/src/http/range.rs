//! The headers `Range`, `If-Range` and `Content-Range` of RFC 9110.

use std::ops::Range;

use axum::http::{HeaderMap, HeaderValue, header};

use super::terms::decimal;

/// The part of a body of this length and entity tag that a request wants. An empty part lies outside the body.
///
/// `None` stands for the whole body with the status 200. The RFC allows that answer to all that is not one range of
/// bytes, and demands it if `If-Range` names another body.
pub fn wanted(headers: &HeaderMap, length: u64, tag: Option<&HeaderValue>) -> Option<Range<u64>> {
    if length == 0 || headers.get_all(header::IF_RANGE).iter().any(|known| Some(known) != tag) {
        return None;
    }
    let (unit, range) = headers.get(header::RANGE)?.to_str().ok()?.split_once('=')?;
    if !unit.eq_ignore_ascii_case("bytes") {
        return None;
    }
    Some(match range.trim().split_once('-')? {
        ("", count) => length.saturating_sub(decimal(count)?)..length,
        (first, "") => decimal(first)?..length,
        (first, last) => decimal(first)?..decimal(last)?.saturating_add(1).min(length),
    })
}

/// The value of `Content-Range` for a part that [`wanted`] has returned.
pub fn content_range(part: &Range<u64>, length: u64) -> String {
    if part.is_empty() {
        format!("bytes */{length}")
    } else {
        format!("bytes {}-{}/{length}", part.start, part.end - 1)
    }
}

/// Whether a request's `Content-Range` says that its body is the whole value, as that of `curl -C - -T` does.
pub fn is_whole_body(headers: &HeaderMap, stated: &HeaderValue) -> bool {
    let length = headers.get(header::CONTENT_LENGTH).and_then(|it| decimal(it.to_str().ok()?));
    length.is_some_and(|length| stated.as_bytes() == content_range(&(0..length), length).as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_is_cut_to_the_body_or_ignored() {
        for (range, expected) in [
            ("bytes=0-0", Some("bytes 0-0/10")),
            ("Bytes=3-", Some("bytes 3-9/10")),
            ("bytes=3-99999999999999999999999", Some("bytes 3-9/10")),
            ("bytes=-4", Some("bytes 6-9/10")),
            ("bytes=-40", Some("bytes 0-9/10")),
            ("bytes=10-", Some("bytes */10")),
            ("bytes=5-2", Some("bytes */10")),
            ("bytes=-0", Some("bytes */10")),
            ("bytes=-", None),
            ("bytes=+1-2", None),
            ("bytes=0-1,4-5", None),
            ("lines=0-1", None),
        ] {
            let headers = HeaderMap::from_iter([(header::RANGE, HeaderValue::from_static(range))]);
            let answered = wanted(&headers, 10, None).map(|part| content_range(&part, 10));
            assert_eq!(answered.as_deref(), expected, "{range}");
        }
    }
}
