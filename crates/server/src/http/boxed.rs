//! One type for all handlers. Otherwise the compiler makes axum's routing services anew for each of them.

use std::sync::Arc;

use axum::extract::Request;
use axum::handler::Handler;
use axum::response::Response;
use futures::future::BoxFuture;

use crate::Context;

type Answer = BoxFuture<'static, Response>;

/// Any handler of the API.
#[derive(Clone)]
pub struct BoxedHandler(Arc<dyn Fn(Request, Context) -> Answer + Send + Sync>);

impl BoxedHandler {
    pub fn new<T, H: Handler<T, Context, Future = Answer>>(handler: H) -> Self {
        Self(Arc::new(move |request, context| handler.clone().call(request, context)))
    }
}

impl Handler<Self, Context> for BoxedHandler {
    type Future = Answer;

    fn call(self, request: Request, context: Context) -> Answer {
        (self.0)(request, context)
    }
}
