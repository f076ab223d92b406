//! Puts a product's image into an image of the nodes, as [`harness_core::frame::image`] lays it out.
//!
//! The image is a stranger's archive:
//! - umoci unpacks it, and resolves each of its paths and links within its root;
//! - its size is counted before anything is unpacked, and again afterwards;
//! - afterwards the harness writes only into a folder that it has made itself;
//! - only root can reach it, since it may have devices and programs that run as root.

use std::{
    ffi::OsStr,
    fs,
    io::{BufRead, BufReader},
    os::unix::{ffi::OsStrExt, fs::PermissionsExt, fs::symlink},
    path::Path,
    process::Stdio,
    time::Duration,
};

use harness_core::{
    frame::image::{
        ENTER, ENTRY_POINT, ImageSettings, OWN_FOLDER, SETTINGS_FILE, STOP_SIGNAL_FILE,
        TOOL_PREFIX, UNPACKED,
    },
    text,
};

use super::{
    CAUSE_CHARS, LIMIT_BYTES, ProductImage, ProductImageError, fetch::Origin, is_digest, signal,
};
use crate::{
    agent_image, host,
    image::{ImageError, OwnBuild, finish, own},
    state::{self, StateError},
};

/// Increment when the layout changes, or the agent's part in it.
pub const LAYOUT_VERSION: u32 = 3;
const STEP_TIMEOUT: Duration = Duration::from_secs(20 * 60);
/// Even an empty file takes about this much, so the limit on the size also bounds their number.
const ENTRY_BYTES: u64 = 4096;
const VERSION_LABEL: &str = "org.opencontainers.image.version";
const VERSION_CHARS: usize = 40;

/// Makes `rootfs` the image `base` with the product's image in it. The builds go into the latter. `stamp` differs for
/// any two results.
pub fn install(
    image: &ProductImage,
    builds: &[OwnBuild],
    stamp: &str,
    base: &Path,
    rootfs: &Path,
) -> Result<(), ImageError> {
    let origin = Origin::of(image)?;
    let found = origin.digest()?;
    if image.digest() != Some(&found) {
        let name = image.name.clone();
        return Err(ProductImageError::Changed { name, found }.into());
    }
    let settings = origin.settings()?;
    let damaged = |cause: &str| ProductImageError::Damaged {
        name: image.name.clone(),
        cause: text::clip(cause, CAUSE_CHARS),
    };

    let stage = rootfs.with_file_name("stage");
    state::make_folder(&stage, 0o700)?;
    let layout = stage.join("layout");
    let copy = format!("{}:image", layout.display());
    let mut size_bytes = 0;
    for layer in origin.copy_to(&copy)?.layers {
        if !is_digest(&layer.digest) {
            return Err(damaged(&format!("{:?} is no digest of SHA-256", layer.digest)).into());
        }
        let blob = layout.join("blobs").join(layer.digest.replace(':', "/"));
        size_bytes += unpacked_bytes(&blob, LIMIT_BYTES - size_bytes)?;
        if size_bytes > LIMIT_BYTES {
            return Err(ProductImageError::TooLarge(image.name.clone()).into());
        }
    }
    for build in builds {
        add_layer(build, &copy, &stage)?;
    }

    // No file of an image is ever changed, so the two can share theirs.
    host::run("cp", &[Path::new("-al"), base, rootfs], STEP_TIMEOUT)?;
    let root = rootfs.join(UNPACKED.trim_start_matches('/'));
    state::make_folder(root.parent().unwrap_or(rootfs), 0o700)?;
    let unpack = ["raw", "unpack", "--image", &copy, &root.to_string_lossy()];
    let unpacked = host::run_any("umoci", &unpack, STEP_TIMEOUT)?;
    if unpacked.code != Some(0) {
        let cause = unpacked.stderr.lines().last().unwrap_or_default();
        return Err(damaged(cause.trim_start_matches(['⨯', ' '])).into());
    }
    state::remove_folder(&stage)?;
    // A crafted layer can show tar less than it has.
    if crate::image::size_bytes(&root)? > LIMIT_BYTES {
        return Err(ProductImageError::TooLarge(image.name.clone()).into());
    }
    write_own_folder(&root, &settings, &found, stamp)?;
    offer_programs_of_node(rootfs)?;
    own::require_unchanged(builds)
}

/// The size of a layer's files. The count stops once it is past `limit_bytes`.
///
/// Whether the layer is sound is for umoci to say. Many layers lack the padding at their end, which tar complains of.
fn unpacked_bytes(layer: &Path, limit_bytes: u64) -> Result<u64, ImageError> {
    let mut tar = host::command("tar")?;
    tar.args(["--numeric-owner", "--force-local", "-tvf"])
        .arg(layer);
    tar.stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
    let mut tar = tar.spawn().map_err(StateError::io("cannot list", layer))?;
    let listing = tar.stdout.take().map(BufReader::new);
    let mut size_bytes: u64 = 0;
    for line in listing
        .into_iter()
        .flat_map(BufRead::lines)
        .map_while(Result::ok)
    {
        // The mode, the owner, and the size, in which the holes of a sparse file count.
        let size = line
            .split_whitespace()
            .nth(2)
            .and_then(|size| size.parse().ok());
        size_bytes = size_bytes.saturating_add(ENTRY_BYTES.max(size.unwrap_or(0)));
        if size_bytes > limit_bytes {
            // It may have ended already.
            let _ = tar.kill();
            break;
        }
    }
    tar.wait().map_err(StateError::io("cannot list", layer))?;
    Ok(size_bytes.min(limit_bytes + 1))
}

/// Adds the files of a build to the image `copy`. Its folders are left out, so that the image's keep their owners and
/// modes, and a link such as `/lib` stays one.
fn add_layer(build: &OwnBuild, copy: &str, stage: &Path) -> Result<(), ImageError> {
    let (extracted, list, layer) = (
        stage.join("deb"),
        stage.join("list"),
        stage.join("layer.tar"),
    );
    let mut folder = &build.path;
    if !folder.is_dir() {
        state::remove_folder(&extracted)?;
        host::run(
            "dpkg-deb",
            &[Path::new("-x"), folder, &extracted],
            STEP_TIMEOUT,
        )?;
        folder = &extracted;
    }
    let mut names = Vec::new();
    for entry in own::entries(folder)? {
        if entry.is_symlink() || !entry.is_dir() {
            let name = entry.strip_prefix(folder).unwrap_or(&entry);
            names.extend(name.as_os_str().as_bytes());
            names.push(0);
        }
    }
    fs::write(&list, names).map_err(StateError::io("cannot write", &list))?;
    let options = ["--owner=0", "--group=0", "--null", "-C"].map(OsStr::new);
    let paths = [
        folder.as_os_str(),
        "-T".as_ref(),
        list.as_ref(),
        "-cf".as_ref(),
        layer.as_ref(),
    ];
    host::run("tar", &[&options[..], &paths].concat(), STEP_TIMEOUT)?;
    let add = [
        "raw",
        "add-layer",
        "--image",
        copy,
        &layer.to_string_lossy(),
    ];
    host::run("umoci", &add, STEP_TIMEOUT)?;
    Ok(())
}

/// What a run shows as the product's version: the image's label for that, or else the start of its digest.
fn version(settings: &ImageSettings, digest: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || ".+-_~:".contains(letter);
    let labelled = settings.labels.get(VERSION_LABEL);
    match labelled.filter(|it| (1..=VERSION_CHARS).contains(&it.len()) && it.chars().all(is_plain))
    {
        Some(version) => version.clone(),
        None => format!("{digest:.15}"),
    }
}

/// Besides the files of the layout, these are for the scripts that prepare the root and read its version.
fn write_own_folder(
    root: &Path,
    settings: &ImageSettings,
    digest: &str,
    stamp: &str,
) -> Result<(), ImageError> {
    let own = root.join(OWN_FOLDER.trim_start_matches('/'));
    // Whatever the image has in that place could lead elsewhere.
    host::run("rm", &[Path::new("-rf"), &own], STEP_TIMEOUT)?;
    state::make_folder(&own, 0o755)?;
    let lines = |line: &String| format!("{}\n", line.trim_end_matches('/'));
    let volumes = settings.volumes.keys().filter(|it| !it.contains('\n'));
    let program = settings.command(&[]).first().copied().unwrap_or_default();
    for (name, text) in [
        ("stamp", stamp.to_owned()),
        ("volumes", volumes.map(lines).collect()),
        ("program", program.to_owned()),
        ("version", format!("{} {digest}", version(settings, digest))),
    ] {
        finish::write(&own, name, 0o644, &text)?;
    }
    if let Some((number, name)) = signal::parse(&settings.stop_signal) {
        let file = STOP_SIGNAL_FILE.trim_start_matches('/');
        finish::write(root, file, 0o644, &format!("{number} {name}"))?;
    }
    let text = serde_json::json!(settings).to_string();
    finish::write(root, SETTINGS_FILE.trim_start_matches('/'), 0o644, &text)?;
    let script = format!("#!{OWN_FOLDER}/agent {ENTRY_POINT}\n");
    finish::write(&own, &format!("bin/{ENTRY_POINT}"), 0o755, &script)?;
    let agent = own.join("agent");
    fs::write(&agent, agent_image())
        .and_then(|()| fs::set_permissions(&agent, fs::Permissions::from_mode(0o755)))
        .and_then(|()| symlink("/", own.join("root")))
        .map_err(StateError::io("cannot write", &own))?;
    Ok(())
}

/// Fills `.harness/bin`, and gives the node the command `in-image`.
fn offer_programs_of_node(rootfs: &Path) -> Result<(), ImageError> {
    let own = format!("{UNPACKED}{OWN_FOLDER}");
    let script = format!(
        r##"for program in /usr/bin/*; do
  real=$(readlink -f "$program")
  case $(head -c 4 "$real" 2>/dev/null) in ?ELF) echo "#!{OWN_FOLDER}/agent {TOOL_PREFIX}$real" >"{own}/bin/${{program##*/}}" ;; esac
done
chmod -R a+rX {own} && chmod 755 {own}/bin/*"##
    );
    own::run_inside(rootfs, &script)?;
    let command = format!("#!/bin/sh\nexec {own}/agent {ENTER} \"$@\"\n");
    finish::write(rootfs, &format!("usr/local/bin/{ENTER}"), 0o755, &command)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_holes_of_a_sparse_file_count_towards_the_limit() {
        let folder = tempfile::tempdir().unwrap();
        let (file, layer) = (folder.path().join("holes"), folder.path().join("layer"));
        fs::File::create(&file).unwrap().set_len(1 << 20).unwrap();
        let pack: [&Path; 3] = ["-Sczf".as_ref(), &layer, &file];
        host::run("tar", &pack, STEP_TIMEOUT).unwrap();
        assert_eq!(unpacked_bytes(&layer, 1 << 20).unwrap(), 1 << 20);
        assert_eq!(unpacked_bytes(&layer, 1000).unwrap(), 1001);
    }
}
