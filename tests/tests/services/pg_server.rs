//! A real PostgreSQL server on loopback, ready for logical replication.

use std::io::Write as _;
use std::os::unix::fs::{MetadataExt as _, chown};

use quorate_tests::prelude::*;
use tempfile::TempDir;

use super::source::becomes;
use super::{Database, as_postgres, free_port, postgres_programs, start};

/// The two builds of PostgreSQL that `.ci/setup services sources` installs.
#[derive(Clone, Copy, Debug)]
pub enum Release {
    /// Has `wal2json`.
    Debian,
    /// The newest of conda-forge, whose slots outlast a failover.
    Newest,
}

/// A server whose superuser is `postgres`. It trusts all connections, and has `wal_level = logical`.
pub struct Server {
    pub process: Process,
    pub(super) database: Database,
    pub port: String,
    pub dir: TempDir,
}

impl Server {
    pub async fn start() -> Self {
        Self::start_of(Release::Debian, "").await
    }

    /// `settings` are further lines of `postgresql.conf`.
    pub async fn start_of(release: Release, settings: &str) -> Self {
        let programs = match release {
            Release::Debian => postgres_programs(),
            Release::Newest => {
                root().join("target/postgres/bin").canonicalize().expect("`.ci/setup sources`")
            }
        };
        let dir = tempfile::tempdir().expect("a folder");
        let database = Database::make_with(programs, dir.path());
        let path = dir.path().join("data/postgresql.conf");
        let mut file = std::fs::File::options().append(true).open(path).expect("initdb made it");
        // A killed server would leave its segments behind in /dev/shm.
        writeln!(file, "wal_level = logical\ndynamic_shared_memory_type = mmap\n{settings}")
            .expect("written");
        Self::serve(database, dir).await
    }

    async fn serve(database: Database, dir: TempDir) -> Self {
        let port = free_port();
        let process = Self::spawn(&database, &port);
        let server = Self { process, database, port, dir };
        becomes("1", async || server.ask("select 1")).await;
        server
    }

    fn spawn(database: &Database, port: &str) -> Process {
        let mut command = as_postgres(&database.programs.join("postgres"), database.is_root);
        command.args(["-F", "-h", "127.0.0.1", "-p", port, "-k", "", "-D", "data"]);
        start(command.current_dir(&database.place))
    }

    /// Kills the server without a warning, and starts it again on the same port.
    pub async fn restart(&mut self) {
        // An error means that it has ended already.
        let _ = self.process.0.kill();
        self.process.0.wait().expect("it is a child");
        wait("the database serves", || {
            // The processes of a killed server end a moment later. Until then no other one starts.
            if self.process.0.try_wait().expect("it is a child").is_some() {
                self.process = Self::spawn(&self.database, &self.port);
            }
            let answer = self.ask("select 1");
            std::future::ready(done_if(answer == "1", answer))
        })
        .await;
    }

    /// A standby with the data that this server has now. It receives nothing later.
    pub async fn lagging_standby(&self) -> Self {
        self.standby(&[]).await
    }

    /// A standby that `pg_basebackup` makes with these further arguments.
    pub async fn standby(&self, arguments: &[&str]) -> Self {
        let dir = tempfile::tempdir().expect("a folder");
        self.give(dir.path());
        let (programs, is_root) = (self.database.programs.clone(), self.database.is_root);
        let mut command = as_postgres(&programs.join("pg_basebackup"), is_root);
        command.args(words("-h 127.0.0.1 -U postgres -N -cfast -Ddata -p")).arg(&self.port);
        says(command.args(arguments).current_dir(dir.path()));
        let signal = dir.path().join("data/standby.signal");
        std::fs::write(&signal, "").expect("written");
        self.give(&signal);
        Self::serve(Database { programs, place: dir.path().to_owned(), is_root }, dir).await
    }

    /// Makes the server's user the owner of a file.
    pub fn give(&self, path: &Path) {
        let owner = self.dir.path().metadata().expect("a folder").uid();
        chown(path, Some(owner), None).expect("allowed");
    }

    /// The URL of the database `postgres` for the superuser.
    pub fn url(&self) -> String {
        format!("postgres://postgres@127.0.0.1:{}/postgres", self.port)
    }

    /// A client program of this release, such as `pgbench`, that connects as the superuser.
    pub fn client(&self, name: &str) -> Command {
        let mut command = Command::new(self.database.programs.join(name));
        command.envs([("PGHOST", "127.0.0.1"), ("PGPORT", &self.port), ("PGUSER", "postgres")]);
        command.env("PGCLIENTENCODING", "UTF8");
        command
    }

    /// The rows of a query separated by spaces, or its error.
    pub fn ask_at(&self, port: &str, database: &str, sql: &str) -> String {
        let output = self.client("psql").args(["-XAtq", "-p", port, "-c", sql, database]).output();
        let output = output.expect("psql starts");
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).trim().replace('\n', " ")
    }

    pub fn ask(&self, sql: &str) -> String {
        self.ask_at(&self.port, "postgres", sql)
    }

    /// Runs statements that print nothing, as one transaction.
    #[track_caller]
    pub fn execute(&self, sql: &str) {
        assert_eq!(self.ask(sql), "", "{sql}");
    }

    /// Changes a setting, and waits until new connections have it.
    pub async fn set(&self, name: &str, value: &str) {
        self.execute(&format!("alter system set {name} = '{value}'"));
        self.ask("select pg_reload_conf()");
        becomes(value, async || self.ask(&format!("show {name}"))).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL: make test-services"]
async fn slots_of_both_releases_outlast_a_crash() {
    for (release, plugin) in [(Release::Debian, "wal2json"), (Release::Newest, "pgoutput")] {
        let mut server = Server::start_of(release, "").await;
        server.ask(&format!("select pg_create_logical_replication_slot('s', '{plugin}')"));
        server.restart().await;
        let mut psql = server.client("psql");
        psql.args(["-XAt", &server.url(), "-c", "select plugin from pg_replication_slots"]);
        assert_eq!(says(&mut psql), plugin);
    }
}
