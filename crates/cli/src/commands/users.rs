//! `quorate group user`: manages the readers of a private group.

use std::time::Duration;

use quorate_client::Api;
use quorate_client::answers::own::{UserChange, Users};
use serde_json::json;

use crate::args::{UserArgs, UserCommand};
use crate::error::{CliError, Result};
use crate::output::{Report, inline, table};

pub async fn run(api: &Api, command: UserCommand) -> Result<Report> {
    match command {
        UserCommand::Add(args) => change(api, args, true).await,
        UserCommand::Remove(args) => change(api, args, false).await,
        UserCommand::List { group } => list(api, &group).await,
    }
}

async fn change(api: &Api, args: UserArgs, add: bool) -> Result<Report> {
    let UserArgs { group, user, memo, wait, timeout } = args;
    let action = if add { "add" } else { "remove" };
    let body = json!({ "group_id": group, "user_pubkey": user, "action": action, "memo": memo });
    let answer: UserChange = api.post("/api/v1/group/upduser", &body).await?;
    let trx = &answer.trx_id;
    if wait {
        super::trx::ordered(api, &group, trx, Duration::from_secs(timeout)).await?;
        if is_approved(&api.users(&group).await?, &answer.user_pubkey) != add {
            let why = format!("trx {trx} is in a block and has changed nothing");
            return Err(CliError::failed(why)
                .with(json!(answer))
                .hint("the user may have taken its announcement back: `quorate group user list`"));
        }
    }
    let human = match (add, wait) {
        (true, true) => format!("{user} can read the posts from now on, by trx {trx}"),
        (true, false) => format!("{user} can read the posts made after trx {trx} is in a block"),
        (false, true) => format!("{user} cannot read the posts from now on, by trx {trx}"),
        (false, false) => {
            format!("{user} cannot read the posts made after trx {trx} is in a block")
        }
    };
    Ok(Report::new(json!(answer), human))
}

fn is_approved(users: &Users, key: &str) -> bool {
    users.users.iter().any(|user| user.user_pubkey == key)
}

async fn list(api: &Api, group: &str) -> Result<Report> {
    let users = api.users(group).await?;
    let owner = api.group(group).await?.owner_pubkey;
    let announced = api.announced_users(group).await?;
    let asking: Vec<String> =
        announced.into_iter().filter(|key| *key != owner && !is_approved(&users, key)).collect();
    let mut rows = table(["member", "reads posts", "memo"]).with_ids(&["member"]);
    rows.add_row([owner.clone(), "owner".to_owned(), String::new()]);
    for user in &users.users {
        rows.add_row([user.user_pubkey.clone(), "approved".to_owned(), inline(&user.memo)]);
    }
    for key in &asking {
        rows.add_row([key.clone(), "asks".to_owned(), String::new()]);
    }
    let value = json!({ "owner": owner, "users": users.users, "asking": asking });
    Ok(Report::new(value, rows.to_string()))
}
