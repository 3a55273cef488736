//! Generates the login setup for the administrators of the database and the nodes. They receive
//! only password hashes, so no password has to leave the server.

use std::{fmt::Write as _, net::IpAddr};

use anyhow::{Context as _, Result};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::Sha256;
use strongroom_api::config::Config;
use strongroom_domain::Digest;
use strongroom_secrets::read_new_passphrase;
use strongroom_setup::{has_rpcauth, rpcauth};
use strongroom_store::LogLocation;

const SCHEMA: &str = include_str!("../../../../../eventlog/store/src/postgres/schema.sql");

/// PostgreSQL's default.
const SCRAM_ITERATIONS: u32 = 4096;

/// Returns a psql script that creates the log's database and the server's role, or `None` if the
/// log isn't on PostgreSQL.
pub(super) fn database_sql(config: &Config) -> Result<Option<String>> {
    let store = &config.log_store;
    let (Some(LogLocation::Postgres(url)), Some(file)) = (&store.location, &store.password_file)
    else {
        return Ok(None);
    };
    let (user, database) = user_and_database(url)?;
    let salt: [u8; 16] = rand::random();
    let verifier = scram_verifier(read_new_passphrase(file)?.expose(), &salt)?;
    Ok(Some(format!(
        "-- Run this with psql, as a superuser of PostgreSQL.\n\
         \\set ON_ERROR_STOP on\n\
         CREATE DATABASE \"{database}\" TEMPLATE template0 ENCODING 'UTF8';\n\
         \\connect {database}\n\
         BEGIN;\n{SCHEMA}\n\
         CREATE ROLE \"{user}\" LOGIN PASSWORD '{verifier}' IN ROLE strongroom_sequencer, strongroom_reader;\n\
         REVOKE CONNECT ON DATABASE \"{database}\" FROM PUBLIC;\n\
         GRANT CONNECT ON DATABASE \"{database}\" TO \"{user}\";\n\
         COMMIT;\n{}",
        remote_access_sql(user, database, &remote_servers(config))
    )))
}

/// Returns the servers' addresses, unless they are on a single host.
fn remote_servers(config: &Config) -> Vec<IpAddr> {
    let servers = [config.listen.ip()].into_iter().chain(config.peer);
    servers.filter(|address| !address.is_loopback() && !address.is_unspecified()).collect()
}

/// Returns psql commands that let `user` connect from these addresses. They change only a cluster that
/// accepts no remote connection yet, such as a new one on Debian. Any other has an administrator or
/// a tool such as Patroni that manages its access rules.
fn remote_access_sql(user: &str, database: &str, servers: &[IpAddr]) -> String {
    let reminder =
        format!("\\echo Check that pg_hba.conf lets the role {user} connect from each server.");
    if servers.is_empty() {
        return reminder + "\n";
    }
    let rules = servers.iter().map(|address| {
        let bits = if address.is_ipv4() { 32 } else { 128 };
        format!("('host \"{database}\" \"{user}\" {address}/{bits} scram-sha-256')")
    });
    let rules = rules.collect::<Vec<_>>().join(", ");
    // The empty line ends a last line that has no line feed.
    format!(
        "SELECT current_setting('listen_addresses') IN ('localhost', '') AS is_closed \\gset\n\
         \\if :is_closed\n\
         SELECT format('cat >> %L', current_setting('hba_file')) AS append \\gset\n\
         COPY (VALUES (''), {rules}) TO PROGRAM :'append';\n\
         ALTER SYSTEM SET listen_addresses = '*';\n\
         \\echo Restart PostgreSQL. It will then accept connections from the servers.\n\
         \\else\n\
         {reminder}\n\
         \\endif\n"
    )
}

/// Extracts the user and database from a URL. Accepts only names that need no escaping in SQL.
pub(super) fn user_and_database(url: &str) -> Result<(&str, &str)> {
    let is_name = |name: &str| {
        !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
    };
    let names = || {
        let (user, rest) = url.split_once("://")?.1.split_once('@')?;
        let database = rest.split_once('/')?.1.split('?').next()?;
        (is_name(user) && is_name(database)).then_some((user, database))
    };
    names().context("expected postgres://USER@HOST/DATABASE, with names of letters, digits and _")
}

/// Returns the SCRAM-SHA-256 verifier that PostgreSQL stores for a password (RFC 5802 §3, RFC
/// 5803).
fn scram_verifier(password: &[u8], salt: &[u8]) -> Result<String> {
    let mut block = hmac_sha256(password, &[salt, 1_u32.to_be_bytes().as_slice()].concat())?;
    let mut salted = block;
    for _ in 1..SCRAM_ITERATIONS {
        block = hmac_sha256(password, &block)?;
        for (sum, byte) in salted.iter_mut().zip(block) {
            *sum ^= byte;
        }
    }
    let stored_key = Digest::sha256(&hmac_sha256(&salted, b"Client Key")?);
    Ok(format!(
        "SCRAM-SHA-256${SCRAM_ITERATIONS}:{}${}:{}",
        STANDARD.encode(salt),
        STANDARD.encode(stored_key.as_bytes()),
        STANDARD.encode(hmac_sha256(&salted, b"Server Key")?)
    ))
}

/// Returns instructions for setting up the password of each node that requires one.
pub(super) fn node_notes(config: &Config) -> Result<String> {
    let mut notes = String::new();
    for node in &config.nodes {
        let (Some(user), Some(file)) = (&node.user, &node.password_file) else { continue };
        let _ = writeln!(
            notes,
            "Put the password of the {} node into {}.",
            node.network,
            file.display()
        );
        if has_rpcauth(node.network) {
            let line = rpcauth(user, read_new_passphrase(file)?.expose())?;
            let _ = writeln!(
                notes,
                "Or keep the one that is there, and add this to the node's configuration:\n  {line}"
            );
        }
    }
    Ok(notes)
}

fn hmac_sha256(key: &[u8], message: &[u8]) -> Result<[u8; 32]> {
    let mac = Hmac::<Sha256>::new_from_slice(key).ok().context("HMAC refused its key")?;
    Ok(mac.chain_update(message).finalize().into_bytes().into())
}

#[cfg(test)]
mod tests {
    use strongroom_store_testkit::postgres::Cluster;

    use super::*;

    #[test]
    #[ignore = "needs postgres"]
    fn a_new_cluster_is_opened_to_the_servers_only() {
        let (cluster, script) = (Cluster::start(), tempfile::NamedTempFile::new().unwrap());
        let servers = ["10.0.0.2", "fd00::3"].map(|address| address.parse().unwrap());
        std::fs::write(&script, remote_access_sql("strongroom", "eventlog", &servers)).unwrap();
        cluster.program("psql", &["-v", "ON_ERROR_STOP=1", "-f", script.path().to_str().unwrap()]);
        let rules = "SELECT database, user_name, address FROM pg_hba_file_rules \
                     WHERE auth_method = 'scram-sha-256' OR error IS NOT NULL";
        let expected = "{eventlog}|{strongroom}|10.0.0.2\n{eventlog}|{strongroom}|fd00::3";
        assert_eq!(cluster.sql("postgres", rules), expected);
        let setting = "SELECT setting FROM pg_file_settings WHERE name = 'listen_addresses'";
        assert_eq!(cluster.sql("postgres", setting), "*");
    }

    /// The password and salt are from RFC 7677 §3. The keys were computed with Python's hashlib.
    #[test]
    fn a_password_is_hashed_as_postgresql_does_it() {
        let salt = STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
        assert_eq!(
            scram_verifier(b"pencil", &salt).unwrap(),
            "SCRAM-SHA-256$4096:W22ZaJ0SNY7soEsUEjb6gQ==$WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=:wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU="
        );
    }

    #[test]
    fn a_name_cannot_bring_its_own_sql() {
        let url = "postgres://strongroom@db1,db2/eventlog?sslrootcert=/etc/ca.pem";
        assert_eq!(user_and_database(url).unwrap(), ("strongroom", "eventlog"));
        assert!(user_and_database("postgres://strongroom@db1/eventlog\";DROP").is_err());
    }
}
