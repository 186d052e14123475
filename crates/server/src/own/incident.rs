//! The endpoint that gives out a group's recording. It has no form with secrets, because no key leaves the node
//! through the API unless the keystore's password seals it.

use std::io::BufWriter;

use axum::extract::{Path, State};
use axum::response::Response;
use quorate_ledger::encoding::ids::GroupId;
use quorate_node::incident::{Recording, Subject};

use super::backup::{BodyWriter, download};
use super::parallel::title_of;
use crate::http::blocking;
use crate::http::input::Params;
use crate::http::route::{Endpoint, endpoint, may};
use crate::{ApiError, Context};

/// The paths of this module.
pub fn endpoints() -> Vec<Endpoint> {
    vec![endpoint!(GET "/api/v1/group/{gid}/incident", Operate, take,
        "The last turns of a group or of one of its parallel chains on this node, without contents and keys",
        [may("chain", Text)]; gives(Bytes).download("download incident")
        .note("the file, which `quorate replay` reads"))]
}

/// `GET /api/v1/group/:gid/incident`. It also serves a group that the node has left or cannot open.
async fn take(
    State(ctx): State<Context>,
    Path(gid): Path<String>,
    params: Params,
) -> Result<Response, ApiError> {
    let group: GroupId = gid.parse().map_err(|_| ApiError::no_group())?;
    let subject = Subject { group, chain: params.get("chain").map(title_of).transpose()? };
    let node = ctx.node.clone();
    let find = move || {
        node.incidents().flush();
        Recording::find(&node.config().data_dir, subject, node.keystore().storage_key(group))
    };
    let recording = match blocking(find).await? {
        Ok(recording) => recording,
        Err(error) => {
            ctx.hosted(&gid)?;
            let hint = "a node records its groups and parallel chains only if incident.max_size is not 0 and its \
                disk has free space";
            return Err(ApiError::missing(error.to_string()).hint(hint));
        }
    };
    Ok(download(move |sender| {
        // This fails only if the client has gone.
        let _ = recording.write_outline(&mut BufWriter::with_capacity(1 << 16, BodyWriter(sender)));
    }))
}
