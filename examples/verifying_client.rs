//! `verifying_client URL SEED FILE`: writes with a key of its own, reads, and stores the proof of a value.
#![expect(clippy::print_stdout, reason = "it is a program")]

use quorate_client::Api;
use quorate_client::group::{Group, Options, Signer, Write};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let [url, seed, file] = &arguments[..] else { return Err("give URL, SEED and FILE".into()) };
    let options = Options { signer: Some(Signer::generate()), ..Options::default() };
    let mut group = Group::open(Api::new(url, None), seed, options)?;

    group.put("public:orders", "1001", "ordered").await?;
    let ship = Write::put("public:orders", "1001", "shipped").expecting(Some(b"ordered"));
    let shipped = group.batch(&[ship], None).await?;
    println!("final in block {}", shipped.position.block);

    let order = group.get("public:orders", "1001").await?;
    println!("order 1001 is {}", String::from_utf8(order.value.unwrap_or_default())?);
    std::fs::write(file, order.proof.to_string())?;
    Ok(())
}
