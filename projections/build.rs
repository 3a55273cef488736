//! Embeds the standard audit controls, so that an installed binary needs no directory of them.

use std::{env, fmt::Write as _, fs, io, path::PathBuf};

const CONTROLS: &str = "../packaging/controls";

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed={CONTROLS}");
    let files = fs::read_dir(fs::canonicalize(CONTROLS)?)?.map(|file| Ok(file?.path()));
    let mut paths = files.collect::<io::Result<Vec<_>>>()?;
    paths.retain(|path| path.extension().is_some_and(|kind| kind == "toml"));
    paths.sort();
    let mut list = String::new();
    for path in paths {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let _ = writeln!(list, "({name:?}, include_str!({:?})),", path.to_string_lossy());
    }
    let out = PathBuf::from(env::var("OUT_DIR").map_err(io::Error::other)?);
    fs::write(out.join("controls.rs"), format!("&[{list}]"))
}
