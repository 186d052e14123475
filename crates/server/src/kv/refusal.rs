//! Errors of the key-value API and of the API of `cft` groups.

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use quorate_client::answers::error::Cause;
use quorate_ledger::ids::TrxId;
use quorate_node::groups::AskError;
use quorate_replica::blocks::api::CommandError;
use quorate_replica::kv::{Code, Error};
use serde_json::{Value, json};

use super::store::Position;
use super::{TRANSACTION, tx_header};
use crate::ApiError;
use crate::http::error::{OPEN, challenge};

/// An error answer: `{"error": {"code", "message", "hint", "cause"?, "details"?}}`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Refusal {
    status: StatusCode,
    code: &'static str,
    message: String,
    hint: &'static str,
    cause: Option<Cause>,
    details: Option<Value>,
    tx: Option<Position>,
    no_cache: bool,
}

impl Refusal {
    /// An error that the replica does not have.
    pub fn new(
        status: StatusCode,
        code: &'static str,
        message: impl Into<String>,
        hint: &'static str,
    ) -> Self {
        let message = message.into();
        Self { status, code, message, hint, cause: None, details: None, tx: None, no_cache: false }
    }

    /// Its code.
    pub const fn code(&self) -> &'static str {
        self.code
    }

    /// The same error with a cause.
    pub fn cause(self, cause: impl Into<Option<Cause>>) -> Self {
        Self { cause: cause.into(), ..self }
    }

    /// The same error with another hint.
    pub fn hint(self, hint: &'static str) -> Self {
        Self { hint, ..self }
    }

    /// The same error with another status.
    pub fn status(self, status: StatusCode) -> Self {
        Self { status, ..self }
    }

    /// The same error with another status and code.
    pub fn renamed(self, status: StatusCode, code: &'static str) -> Self {
        Self { status, code, ..self }
    }

    /// The same error with details.
    pub fn details(self, details: Value) -> Self {
        Self { details: Some(details), ..self }
    }

    /// The same error with the transaction on which it is based.
    pub fn seen(self, tx: impl Into<Position>) -> Self {
        Self { tx: Some(tx.into()), ..self }
    }

    /// The JSON of the error: `{"code", "message", "hint", "cause"?, "details"?}`.
    pub fn to_json(&self) -> Value {
        let mut error = json!({ "code": self.code, "message": self.message, "hint": self.hint });
        if let Some(cause) = self.cause {
            error["cause"] = json!(cause);
        }
        if let Some(details) = &self.details {
            error["details"] = details.clone();
        }
        error
    }

    /// The same error in the form of the paths outside this API.
    pub fn into_api(self) -> ApiError {
        let error = match self.status {
            StatusCode::FORBIDDEN => ApiError::forbidden(self.message),
            status if status.is_client_error() => ApiError::invalid(self.message),
            _ => ApiError::unavailable(self.code, self.message),
        };
        error.hint(self.hint)
    }

    /// The same error, after which the transaction `id` may still take effect.
    pub fn open(self, id: TrxId) -> Self {
        self.seen(Position::Trx(id)).details(json!({ "transaction_id": id })).hint(OPEN)
    }

    /// The same error, because this node's ledger begins with block or entry `first`.
    pub fn pruned(self, first: u64) -> Self {
        self.cause(Cause::Pruned).details(json!({ "first": first }))
    }

    /// The HTTP status.
    pub const fn http_status(&self) -> StatusCode {
        self.status
    }

    /// The transaction on which the error is based, if there is one.
    pub const fn tx(&self) -> Option<Position> {
        self.tx
    }

    /// The same error, marked as not to be cached, because it may soon be outdated.
    pub fn not_cached(self) -> Self {
        Self { no_cache: true, ..self }
    }

    /// There is no such thing.
    pub fn not_found(message: impl Into<String>) -> Self {
        Error::new(Code::ResourceNotFound, message).into()
    }

    /// An accepted transaction has not been committed.
    pub fn lost(message: String) -> Self {
        Self::from(Error::new(Code::TransactionInvalid, message))
            .status(StatusCode::INTERNAL_SERVER_ERROR)
    }

    /// The path does not support this method.
    pub fn method(message: &str, hint: &'static str) -> Self {
        Self::new(StatusCode::METHOD_NOT_ALLOWED, "MethodNotAllowed", message, hint)
    }

    /// A parameter is invalid.
    pub fn parameter(message: impl Into<String>) -> Self {
        Error::new(Code::InvalidQueryParameterValue, message).into()
    }

    /// The request is invalid.
    pub fn input(message: impl Into<String>) -> Self {
        Error::new(Code::InvalidInput, message).into()
    }

    /// Only the service itself may write to this map.
    pub fn reserved(map: &str) -> Self {
        Self::new(
            StatusCode::FORBIDDEN,
            "Forbidden",
            format!("the map {map} is written by the service itself"),
            "use a map whose name does not begin with public:ccf. or public:quorate.",
        )
        .cause(Cause::ReservedMap)
    }
}

/// The HTTP status of a code.
const fn status_of(code: Code) -> StatusCode {
    match code {
        Code::NodeNotRetiredCommitted
        | Code::InvalidQueryParameterValue
        | Code::InvalidInput
        | Code::InvalidHeaderValue
        | Code::StartupSeqnoIsOld
        | Code::QuorumLost => StatusCode::BAD_REQUEST,
        Code::ResourceNotFound | Code::TransactionPendingOrUnknown | Code::TransactionInvalid => {
            StatusCode::NOT_FOUND
        }
        Code::IdempotencyKeyReused | Code::ChangeInProgress | Code::NodeRemoved => {
            StatusCode::CONFLICT
        }
        Code::PreconditionFailed => StatusCode::PRECONDITION_FAILED,
        Code::RequestBodyTooLarge => StatusCode::PAYLOAD_TOO_LARGE,
        Code::InternalError => StatusCode::INTERNAL_SERVER_ERROR,
        Code::PrimaryNotFound
        | Code::SessionConsistencyLost
        | Code::TransactionReplicationFailed
        | Code::TransactionCommitAttemptsExceedLimit
        | Code::TooManyPendingTransactions
        | Code::FrontendNotOpen
        | Code::NodeCannotHandleRequest => StatusCode::SERVICE_UNAVAILABLE,
    }
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        let code = error.code;
        let name = if code == Code::QuorumLost { "LastQuorum" } else { code.name() };
        let details = error.pending.map(|tx| json!({ "transaction_id": tx.to_string() }));
        Self { details, ..Self::new(status_of(code), name, error.message, code.hint()) }
    }
}

impl From<AskError> for Refusal {
    fn from(error: AskError) -> Self {
        if let AskError::Command(CommandError::Unstored { trx_id, .. }) = &error {
            let details = trx_id.map(|id| json!({ "transaction_id": id }));
            let open = Error::new(Code::TransactionReplicationFailed, error.to_string());
            return Self { details, ..open.into() };
        }
        let refusal = refusal_of(error.into());
        let code = match refusal.status {
            StatusCode::TOO_MANY_REQUESTS => Code::TooManyPendingTransactions,
            StatusCode::INTERNAL_SERVER_ERROR => Code::InternalError,
            _ => return refusal,
        };
        refusal.renamed(status_of(code), code.name())
    }
}

/// An error from the check of a caller, in the form of this API.
pub fn refusal_of(error: ApiError) -> Refusal {
    let cause = error.cause;
    let (status, message, hint) = error.parts();
    let code = match status {
        StatusCode::BAD_REQUEST => return Refusal::input(message),
        StatusCode::PAYLOAD_TOO_LARGE => {
            return Refusal::from(Error::new(Code::RequestBodyTooLarge, message)).cause(cause);
        }
        StatusCode::UNAUTHORIZED => "Unauthorized",
        StatusCode::FORBIDDEN => "Forbidden",
        _ => Code::NodeCannotHandleRequest.name(),
    };
    Refusal::new(status, code, message, hint).cause(cause)
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let body = axum::Json(json!({ "error": self.to_json() }));
        let mut response = (self.status, body).into_response();
        let headers = response.headers_mut();
        if self.status == StatusCode::SERVICE_UNAVAILABLE
            || self.code == Code::TransactionPendingOrUnknown.name()
        {
            headers.insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
        }
        if self.no_cache {
            headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-cache"));
        }
        if let Some(tx) = self.tx {
            headers.insert(TRANSACTION, tx_header(tx));
        }
        challenge(response)
    }
}
