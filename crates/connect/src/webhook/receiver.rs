//! One attempt to deliver a message over HTTP.

use std::net::IpAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use percent_encoding::percent_decode_str;
use quorate_client::{ProxyFailure, proxy_for_url, tls};
use reqwest::header::{CONTENT_TYPE, RETRY_AFTER};
use reqwest::{Client, Proxy, Response, StatusCode, Url, redirect};

use super::backoff::parse_retry_after;
use super::message::Message;
use super::{Options, Secrets};
use crate::Error;
use crate::error::transfer_time;
use crate::limits::{MAX_QUOTED_CHARS, MAX_RESPONSE_BYTES, MAX_RESPONSE_TIME};

/// Why the receiver has not accepted a message.
pub enum Failure {
    /// Another attempt may succeed.
    Transient {
        /// What has happened.
        reason: String,
        /// The pause that the receiver has asked for.
        retry_after: Option<Duration>,
    },
    /// An operator must change something.
    Permanent(Error),
}

/// The endpoint of a webhook.
pub struct Receiver {
    client: Client,
    url: Url,
    /// The subject of messages. It has only the URL's origin, because any other part may be a credential.
    name: String,
    secrets: Secrets,
    timeout: Duration,
}

impl Receiver {
    /// Checks the options. It does not connect yet.
    pub fn new(options: &Options, timeout: Duration) -> Result<Self, Error> {
        let url = parse_url(&options.url, options.allow_http)?;
        let mut name = format!("the receiver at {}", url.origin().ascii_serialization());
        let mut builder = Client::builder()
            .user_agent(concat!("quorate/", env!("CARGO_PKG_VERSION")))
            .redirect(redirect::Policy::none())
            .http1_only()
            .no_proxy();
        let bad_proxy = |message: &str| {
            Error::failed(message, "correct HTTPS_PROXY, or add the receiver's host to NO_PROXY")
        };
        if let Some(proxy) = proxy_for_url(&url).map_err(bad_proxy)? {
            let proxy = Proxy::https(proxy).map_err(|_| bad_proxy("HTTPS_PROXY is invalid"))?;
            builder = builder.proxy(proxy);
            name += " (through HTTPS_PROXY)";
        }
        builder = if url.scheme() == "https" {
            let settings = tls::Settings { ca: options.ca.clone(), ..tls::Settings::default() };
            let config = settings.config().map_err(|it| Error::failed(it.message, it.hint))?;
            builder.tls_backend_preconfigured(config)
        } else if options.ca.is_some() {
            return Err(Error::failed("--ca requires TLS", "use a URL that starts with https://"));
        } else {
            // The default would load the system's certificates, which some machines lack.
            builder.tls_certs_only([])
        };
        let client = builder.build().map_err(|error| {
            Error::failed(format!("cannot set up HTTP: {}", innermost(&error)), "check --ca")
        })?;
        Ok(Self { client, url, name, secrets: options.secrets.clone(), timeout })
    }

    /// Signs the message with the current time and posts it once.
    pub async fn send(&self, message: &Message) -> Result<(), Failure> {
        let Message { id, body, .. } = message;
        let timestamp = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let request = self
            .client
            .post(self.url.clone())
            .header(CONTENT_TYPE, "application/json")
            .header("webhook-id", id)
            .header("webhook-timestamp", timestamp)
            .header("webhook-signature", self.secrets.sign(id, timestamp, body))
            .body(body.clone());
        let limit = self.timeout + transfer_time(body.len());
        match tokio::time::timeout(limit, request.send()).await {
            Ok(Ok(response)) => self.outcome(response).await,
            Ok(Err(error)) => Err(self.unreachable(&error).await),
            Err(_) => {
                let (name, seconds) = (&self.name, limit.as_secs());
                let reason = format!("{name} did not answer within {seconds} s (--timeout)");
                Err(Failure::Transient { reason, retry_after: None })
            }
        }
    }

    async fn outcome(&self, mut response: Response) -> Result<(), Failure> {
        // The body of a success is read too, because only then can the connection be reused.
        let (status, body) = (response.status(), read_body(&mut response).await);
        if status.is_success() {
            return Ok(());
        }
        let mut reason = format!("{} answered {}", self.name, status.as_u16());
        let text = String::from_utf8_lossy(&body);
        if status.is_redirection() {
            reason += " (redirects are not followed: pass the new address as --url)";
        } else if !text.trim().is_empty() {
            reason = format!("{reason} {}", quote(&self.url, &text));
        }
        if status == StatusCode::GONE {
            return Err(Failure::Permanent(Error::failed(
                format!("{reason}, which means that it wants no more events"),
                "to resume with the refused event, correct the receiver or --url and run the command again",
            )));
        }
        let header = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok());
        let retry_after = header.and_then(|header| parse_retry_after(header, SystemTime::now()));
        Err(Failure::Transient { reason, retry_after })
    }

    async fn unreachable(&self, error: &reqwest::Error) -> Failure {
        // Retries with a refused password would lock the proxy's account.
        if let Ok(Some((failure, why))) =
            tokio::time::timeout(self.timeout, ProxyFailure::of_request(error)).await
            && failure.is_permanent()
        {
            return Failure::Permanent(Error::failed(
                format!("cannot reach {}: {why}", self.name),
                "correct the user and password in HTTPS_PROXY or the proxy's rules, or add the receiver's host to \
                 NO_PROXY",
            ));
        }
        let reason = format!("cannot reach {}: {}", self.name, quote(&self.url, &innermost(error)));
        match tls::Failure::among(error) {
            Some(failure) => Failure::Permanent(Error::failed(reason, failure.advice("--ca FILE"))),
            None => Failure::Transient { reason, retry_after: None },
        }
    }
}

/// Errors never quote the text.
fn parse_url(text: &str, allow_http: bool) -> Result<Url, Error> {
    let url = Url::parse(text.trim()).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    let Some(url) = url else {
        let hint =
            "pass --url https://HOST/PATH, and percent-encode special characters in a password";
        return Err(Error::failed("the webhook's URL is not a valid HTTP URL", hint));
    };
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let is_local = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    if url.scheme() == "http" && !is_local && !allow_http {
        return Err(Error::failed(
            "the webhook's URL would send decrypted values to another machine without TLS",
            "use an https:// URL, or pass --allow-http if you trust the network",
        ));
    }
    Ok(url)
}

/// The beginning of a response's body. The status has already decided the outcome, so errors are ignored.
async fn read_body(response: &mut Response) -> Vec<u8> {
    let mut body = Vec::new();
    let read = async {
        while body.len() < MAX_RESPONSE_BYTES
            && let Ok(Some(chunk)) = response.chunk().await
        {
            body.extend(chunk.iter().take(MAX_RESPONSE_BYTES - body.len()));
        }
    };
    let _ = tokio::time::timeout(MAX_RESPONSE_TIME, read).await;
    body
}

/// The root cause of an error. The outer ones contain the whole URL.
fn innermost(error: &(dyn std::error::Error + 'static)) -> String {
    let causes = std::iter::successors(Some(error), |error| error.source());
    causes.last().unwrap_or(error).to_string()
}

/// The receiver's text, shortened and escaped for a log. Error pages often repeat the request, so the parts of `url`
/// that may be credentials are removed.
fn quote(url: &Url, text: &str) -> String {
    let decoded = |part: &str| percent_decode_str(part).decode_utf8_lossy().into_owned();
    let (user, password) = (url.username(), url.password().unwrap_or_default());
    let mut parts = vec![url.path(), user, password];
    parts.extend(url.path().split('/'));
    for pair in url.query().unwrap_or_default().split('&') {
        parts.push(pair);
        parts.extend(pair.split_once('=').map(|(_, value)| value));
    }
    let mut hidden =
        Vec::from_iter(parts.iter().flat_map(|&part| [part.to_owned(), decoded(part)]));
    // Unlike `decoded`, this turns `+` into a space, as web frameworks do.
    hidden.extend(url.query_pairs().map(|(_, value)| value.into_owned()));
    if !user.is_empty() || !password.is_empty() {
        hidden.push(STANDARD_NO_PAD.encode(decoded(&format!("{user}:{password}"))));
    }
    // A part may contain a shorter one.
    hidden.sort_by_key(|part| std::cmp::Reverse(part.len()));
    let hidden = hidden.iter().filter(|part| part.len() > 1);
    let text = hidden.fold(text.trim().to_owned(), |text, part| text.replace(part, "***"));
    let shown = String::from_iter(text.chars().take(MAX_QUOTED_CHARS));
    format!("{shown:?}{}", if shown.len() < text.len() { "..." } else { "" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_http_to_another_machine_requires_a_flag() {
        for (url, by_default, with_flag) in [
            ("https://shop.example/hook", true, true),
            ("http://localhost:8000", true, true),
            ("http://127.0.0.2", true, true),
            ("http://[::1]:8000/hook", true, true),
            ("http://shop.example", false, true),
            ("http://192.0.2.1", false, true),
            ("http://localhost.example", false, true),
            ("http://localhost@shop.example", false, true),
            ("ftp://localhost", false, false),
            ("localhost:8000", false, false),
        ] {
            let accepted = [false, true].map(|allow_http| parse_url(url, allow_http).is_ok());
            assert_eq!(accepted, [by_default, with_flag], "{url}");
        }
    }
}
