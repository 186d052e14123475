//! An event trigger that keeps the source's publication fit for the application within each migration.
//!
//! The source itself sees a migration only after it has been committed. Until then PostgreSQL refuses the updates of a
//! published table that has lost its key, also those of the migration itself. Only a superuser can create the trigger.

use tokio_postgres::types::Type;

use super::Job;
use super::database::Database;
use crate::error::Result;

/// Creates the function of the trigger. It has the schema and the publication in place of `{name}`.
const FUNCTION: &str = include_str!("guard.sql");

/// What the operator of a source without the trigger should know.
const ADVICE: &str = "a migration that drops a table's key makes its updates fail for some seconds. To prevent that, start the \
    source once as a superuser, which installs an event trigger";

/// Whether the trigger's schema exists, and whether the role is a superuser.
async fn find(name: &str, database: &Database) -> Result<(bool, bool)> {
    let sql = "select to_regnamespace($1) is not null, current_setting('is_superuser')::bool";
    let found = database.one(sql, &[(&name, Type::TEXT)]).await?;
    Ok((found.get(0), found.get(1)))
}

/// The statements that create the trigger, if it is missing and the role can. Otherwise a new record gets advice.
pub async fn creation(job: &Job<'_>, database: &Database, is_new: bool) -> Result<Vec<String>> {
    let name = job.default_slot();
    let (exists, is_superuser) = find(&name, database).await?;
    if !exists && !is_superuser && is_new {
        job.note(ADVICE);
    }
    if exists || !is_superuser {
        return Ok(Vec::new());
    }
    // `--dry-run` prints each statement on one line.
    let code = FUNCTION.lines().map(str::trim).filter(|line| !line.starts_with("--"));
    // The schema is new, so no other role can own or replace the function, which runs as the superuser.
    Ok(vec![
        format!("create schema {name};"),
        Vec::from_iter(code).join(" ").replace("{name}", &name),
        format!(
            "create event trigger {name} on ddl_command_end when tag in ('CREATE TABLE', 'ALTER TABLE', 'DROP INDEX') \
             execute function {name}.guard();"
        ),
    ])
}

/// The statements that drop the trigger. A role that cannot run them gets them as a note.
pub async fn undoing(job: &Job<'_>, database: &Database) -> Result<Vec<String>> {
    let name = job.default_slot();
    let statements = [
        format!("drop event trigger if exists {name};"),
        format!("drop function if exists {name}.guard();"),
        format!("drop schema {name};"),
    ];
    Ok(match find(&name, database).await? {
        (true, true) => statements.into(),
        (true, false) => {
            let statements = statements.join(" ");
            job.note(format!("to drop the event trigger, a superuser runs: {statements}"));
            Vec::new()
        }
        (false, _) => Vec::new(),
    })
}
