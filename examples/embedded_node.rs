//! `embedded_node DIR PASSWORD`: runs a node in this process, and writes and reads a key without HTTP.
#![expect(clippy::print_stdout, reason = "it is a program")]

use quorate_ledger::format::Format;
use quorate_ledger::group::Encryption;
use quorate_ledger::view::Protocol;
use quorate_node::config::{NodeConfig, Secret};
use quorate_node::node::NewGroup;
use quorate_node::{Node, NodeKind};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let [dir, password] = &arguments[..] else { return Err("give DIR and PASSWORD".into()) };
    let mut config = NodeConfig { data_dir: dir.into(), ..NodeConfig::default() };
    config.keystore.password = Some(Secret::new(password));
    config.network.listen.clear(); // A group of one node needs no peers.
    let node = Node::start(config, NodeKind::Full).await?;

    let new = NewGroup {
        name: "shop".to_owned(),
        app_key: "shop".to_owned(),
        encryption: Encryption::Public,
        consensus: Protocol::Bft,
        format: Some(Format::OF_NEW_GROUPS),
    };
    let kv = node.kv(node.create_group(new).await?.id())?;
    kv.put("orders", "1001", "shipped").await?;
    let order = kv.get("orders", "1001").await?.ok_or("there is no such order")?;
    println!("order 1001 is {}", String::from_utf8_lossy(&order));

    node.shutdown().await;
    Ok(())
}
