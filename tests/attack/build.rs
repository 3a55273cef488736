//! Links `src/seeded.c` into the binary, ahead of the C library. It replaces the system's
//! randomness, so that a seed reproduces an attack exactly.

use std::{env, error::Error, process::Command};

fn main() -> Result<(), Box<dyn Error>> {
    let object = format!("{}/seeded.o", env::var("OUT_DIR")?);
    let compiler = env::var("CC").unwrap_or_else(|_| "cc".to_owned());
    let arguments = ["-O2", "-fPIC", "-c", "src/seeded.c", "-o", &object];
    if !Command::new(compiler).args(arguments).status()?.success() {
        return Err("src/seeded.c doesn't compile".into());
    }
    println!("cargo::rerun-if-changed=src/seeded.c");
    println!("cargo::rustc-link-arg-bins={object}");
    // Newer versions of the `getrandom` crate look the function up at run time.
    println!("cargo::rustc-link-arg-bins=-Wl,--export-dynamic-symbol=getrandom");
    Ok(())
}
