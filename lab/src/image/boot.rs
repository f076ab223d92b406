//! What a virtual machine boots from: an image as a disk, and Debian's kernel.
//!
//! The kernel comes from an image of its own, so that one serves every suite and the lab's images stay those of
//! containers. The disk gets that kernel's modules, a static busybox that loads them, and an init script.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    time::Duration,
};

use harness_core::frame::POWER_CUT_FLAG;
use sha2::{Digest as _, Sha256};

use super::{
    BuildOptions, BuildPhase, BuildProgress, Image, ImageError, ImageStore, Recipe, Suite, finish,
};
use crate::{
    host,
    state::{self, StateError},
};

pub(crate) const MACHINE_INIT: &str = "/usr/local/lib/harness/machine-init";
const INIT_SCRIPT: &str = include_str!("machine-init.sh");
const BUSYBOX: &str = "/usr/local/lib/harness/busybox";
const KERNEL_SUITE: Suite = Suite::Trixie;
const KERNEL_PACKAGES: [&str; 2] = ["linux-image-cloud-amd64", "busybox-static"];
const KERNEL_FILE: &str = "vmlinux";
/// The file is sparse.
const DISK_SIZE: &str = "16G";
const STEP_TIMEOUT: Duration = Duration::from_secs(600);

#[derive(Clone, Debug)]
pub(crate) struct BootFiles {
    /// Unpacked, which saves an emulated machine seconds of every boot.
    pub kernel: PathBuf,
    pub disk: PathBuf,
    /// Differs between any two disks.
    pub id: String,
}

fn kernel_recipe() -> Result<Recipe, ImageError> {
    Ok(Recipe::new(
        KERNEL_SUITE,
        [],
        KERNEL_PACKAGES.map(str::to_owned),
    )?)
}

impl ImageStore {
    /// The machines' kernel, if an earlier command has made it.
    pub(crate) fn cached_kernel(&self) -> Option<PathBuf> {
        let name = kernel_recipe().ok()?.resolve(&[]).ok()?.name();
        Some(self.folder.join(name).join(KERNEL_FILE)).filter(|file| file.exists())
    }

    /// Makes ahead of time what a virtual machine of the image needs.
    pub fn make_bootable(
        &self,
        image: &Image,
        options: &BuildOptions,
        progress: &mut dyn FnMut(&BuildProgress),
    ) -> Result<(), ImageError> {
        self.boot_files(image, options, progress).map(drop)
    }

    /// Makes what is not cached.
    pub(crate) fn boot_files(
        &self,
        image: &Image,
        options: &BuildOptions,
        progress: &mut dyn FnMut(&BuildProgress),
    ) -> Result<BootFiles, ImageError> {
        let kernel = self.build(&kernel_recipe()?, options, progress)?;
        let built = (image.meta.built_unix_ms, kernel.meta.built_unix_ms);
        let hash = Sha256::digest(format!("{built:?}{INIT_SCRIPT}"));
        let id: String = hash[..6].iter().map(|byte| format!("{byte:02x}")).collect();
        let files = BootFiles {
            kernel: kernel.rootfs.with_file_name(KERNEL_FILE),
            disk: image.rootfs.with_file_name(format!("disk-{id}.raw")),
            id,
        };
        self.make_once(&kernel, &files.kernel, progress, |work, made| {
            unpack_kernel(&kernel, work, made)
        })?;
        self.make_once(image, &files.disk, progress, |work, made| {
            make_disk(image, &kernel, work, made)
        })?;
        Ok(files)
    }

    /// Makes a file of an image unless it exists. `make` gets a path to work at, and one for the result.
    fn make_once(
        &self,
        image: &Image,
        file: &Path,
        progress: &mut dyn FnMut(&BuildProgress),
        make: impl FnOnce(&Path, &Path) -> Result<(), ImageError>,
    ) -> Result<(), ImageError> {
        let _lock = self.lock(&image.name, progress)?;
        if file.exists() {
            return Ok(());
        }
        self.check_space()?;
        progress(&BuildProgress::at(
            BuildPhase::Finish,
            "for virtual machines",
        ));
        let folder = self.folder.join(format!(".building-{}", image.name));
        state::remove_folder(&folder)?;
        state::make_folder(&folder, 0o700)?;
        let made = folder.join("made");
        make(&folder.join("work"), &made)?;
        fs::rename(&made, file).map_err(StateError::io("cannot rename", &made))?;
        Ok(state::remove_folder(&folder)?)
    }
}

fn unpack_kernel(kernel: &Image, packed: &Path, unpacked: &Path) -> Result<(), ImageError> {
    let entries = fs::read_dir(kernel.rootfs.join("boot"))
        .into_iter()
        .flatten()
        .flatten();
    let mut kernels =
        entries.filter(|entry| entry.file_name().to_string_lossy().starts_with("vmlinuz-"));
    let bytes = kernels.next().and_then(|entry| fs::read(entry.path()).ok());
    let payload = bytes
        .as_deref()
        .and_then(payload)
        .ok_or_else(|| ImageError::Kernel {
            name: kernel.name.clone(),
        })?;
    state::write_atomic(packed, 0o644, payload)?;
    let arguments = [Path::new("-d"), packed, Path::new("-o"), unpacked];
    Ok(host::run("zstd", &arguments, STEP_TIMEOUT).map(drop)?)
}

/// The compressed kernel in a bzImage, without the length that follows it. Source: The Linux/x86 Boot Protocol.
fn payload(image: &[u8]) -> Option<&[u8]> {
    const SETUP_SECTORS: usize = 0x1f1;
    const PAYLOAD_OFFSET: usize = 0x248;
    const PAYLOAD_LENGTH: usize = 0x24c;
    let number = |at: usize| Some(u32::from_le_bytes(*image.get(at..)?.first_chunk()?) as usize);
    let start = (usize::from(*image.get(SETUP_SECTORS)?) + 1) * 512 + number(PAYLOAD_OFFSET)?;
    image.get(start..start + number(PAYLOAD_LENGTH)?.checked_sub(4)?)
}

fn make_disk(image: &Image, kernel: &Image, root: &Path, disk: &Path) -> Result<(), ImageError> {
    let inside = |path: &str| root.join(path.trim_start_matches('/'));
    for (from, to) in [
        (image.rootfs.clone(), root.to_owned()),
        (
            kernel.rootfs.join("usr/lib/modules"),
            inside("/usr/lib/modules"),
        ),
        (kernel.rootfs.join("usr/bin/busybox"), inside(BUSYBOX)),
    ] {
        let arguments = [Path::new("-aT"), Path::new("--reflink=auto"), &from, &to];
        host::run("cp", &arguments, STEP_TIMEOUT)?;
    }
    finish::write(
        root,
        MACHINE_INIT.trim_start_matches('/'),
        0o755,
        INIT_SCRIPT,
    )?;
    finish::write(root, POWER_CUT_FLAG.trim_start_matches('/'), 0o644, "")?;
    // The kernel calls it for nftables, netem and loop devices.
    let modprobe = inside("/usr/sbin/modprobe");
    if modprobe.symlink_metadata().is_err() {
        symlink(BUSYBOX, &modprobe).map_err(StateError::io("cannot link", &modprobe))?;
    }
    let arguments = [
        Path::new("-q"),
        Path::new("-d"),
        root,
        disk,
        Path::new(DISK_SIZE),
    ];
    Ok(host::run("mkfs.ext4", &arguments, STEP_TIMEOUT).map(drop)?)
}

/// Whether a process has a disk of this image's folder open.
pub(super) fn is_open(folder: &Path) -> bool {
    let entries = |path: PathBuf| fs::read_dir(path).into_iter().flatten().flatten();
    entries("/proc".into())
        .flat_map(|process| entries(process.path().join("fd")))
        .filter_map(|descriptor| fs::read_link(descriptor.path()).ok())
        .any(|file| file.parent() == Some(folder))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_payload_is_found_by_the_header_and_a_cut_kernel_has_none() {
        let mut image = vec![0; 1024];
        (image[0x1f1], image[0x248], image[0x24c]) = (1, 2, 7);
        image.extend(b"..abc1234");
        assert_eq!(payload(&image), Some(&b"abc"[..]));
        assert_eq!(payload(&image[..1027]), None);
        assert_eq!(payload(&[]), None);
    }
}
