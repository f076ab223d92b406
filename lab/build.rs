//! Builds `harness-agent` as a static binary and hands it to the crate, which embeds it.
//!
//! Contract:
//! - the agent has its own target folder, because the outer cargo locks the workspace's;
//! - the outer build's flags and wrappers (clippy, coverage) do not apply to it;
//! - in this workspace it needs no network: the agent's dependencies are a subset of this crate's. A program that
//!   depends on the harness resolves other versions, so there the locked ones are downloaded.

use std::{
    env,
    error::Error,
    fs, io,
    path::{Path, PathBuf},
    process::Command,
};

/// The profile in the workspace's Cargo.toml.
const PROFILE: &str = "agent";
/// Variables that the agent's build must not inherit.
const OUTER_ONLY: [&str; 9] = [
    "CARGO_ENCODED_RUSTFLAGS",
    "CARGO_BUILD_RUSTFLAGS",
    "CARGO_BUILD_TARGET",
    "CARGO_BUILD_TARGET_DIR",
    "CARGO_TARGET_DIR",
    "RUSTC_WRAPPER",
    "RUSTC_WORKSPACE_WRAPPER",
    "CARGO_BUILD_RUSTC_WRAPPER",
    "CARGO_BUILD_RUSTC_WORKSPACE_WRAPPER",
];

fn main() -> Result<(), Box<dyn Error>> {
    let manifest_dir = PathBuf::from(env::var("CARGO_MANIFEST_DIR")?);
    let workspace = manifest_dir.parent().ok_or("no workspace above lab")?;
    let out_dir = PathBuf::from(env::var("OUT_DIR")?);
    let target = env::var("TARGET")?;
    let lock = workspace.join("Cargo.lock");

    for input in [
        "build.rs",
        "agent/src",
        "agent/Cargo.toml",
        "../harness/core/src/lib.rs",
        "../harness/core/src/length.rs",
        "../harness/core/src/sync.rs",
        "../harness/core/src/frame.rs",
        "../harness/core/src/frame",
        "../harness/core/Cargo.toml",
        "../Cargo.toml",
    ] {
        println!("cargo:rerun-if-changed={input}");
    }
    if lock.exists() {
        println!("cargo:rerun-if-changed=../Cargo.lock");
    }

    let agent_dir = agent_target_dir(&out_dir)?;
    let mut cargo = Command::new(env::var("CARGO")?);
    cargo
        .current_dir(workspace)
        .args(["build", "--quiet", "-p", "harness-agent"])
        .args(["--profile", PROFILE, "--target", &target])
        .arg("--target-dir")
        .arg(&agent_dir);
    if lock.exists() {
        cargo.arg("--locked");
    }
    for name in OUTER_ONLY {
        cargo.env_remove(name);
    }
    cargo.env("RUSTFLAGS", "-C target-feature=+crt-static");
    // This fails if a dependency is not downloaded.
    let mut tree = Command::new(cargo.get_program());
    tree.args([
        "tree",
        "--offline",
        "--locked",
        "--target",
        &target,
        "-p",
        "harness-agent",
    ]);
    if tree.current_dir(workspace).output()?.status.success() {
        cargo.arg("--offline");
    }
    let status = cargo.status()?;
    if !status.success() {
        return Err(format!("building harness-agent for {target} gave {status}").into());
    }

    let built = agent_dir.join(&target).join(PROFILE).join("harness-agent");
    replace(&built, &out_dir.join("harness-agent"))?;
    Ok(())
}

/// Keeps an identical file, to avoid a rebuild. Never writes in place: the old file may be hard-linked
/// into a copy of the target folder.
fn replace(built: &Path, embedded: &Path) -> io::Result<()> {
    if fs::read(embedded).is_ok_and(|old| fs::read(built).is_ok_and(|new| old == new)) {
        return Ok(());
    }
    match fs::remove_file(embedded) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    fs::copy(built, embedded).map(|_| ())
}

/// `OUT_DIR` is TARGET_DIR/PROFILE/build/PACKAGE/out; the agent's folder goes next to PROFILE.
fn agent_target_dir(out_dir: &Path) -> Result<PathBuf, Box<dyn Error>> {
    let target_dir = out_dir
        .ancestors()
        .nth(4)
        .ok_or("the build folder has an unexpected shape")?;
    Ok(target_dir.join("agent"))
}
