//! Mount points. A bind mount has the device number of its source, so only the kernel's table shows it.

use std::{
    ffi::OsString,
    fs, io,
    os::unix::ffi::OsStringExt as _,
    path::{Path, PathBuf},
};

const TABLE: &str = "/proc/self/mountinfo";

/// A mount point that removing `run` would cross: in it, or between it and `runs`.
pub fn crossed(runs: &Path, run: &Path) -> io::Result<Option<PathBuf>> {
    let (runs, run) = (runs.canonicalize()?, run.canonicalize()?);
    let table = fs::read(TABLE)?;
    let lines = table.split(|byte| *byte == b'\n');
    Ok(lines.filter_map(mount_point).find(|point| {
        point.starts_with(&run) || (run.starts_with(point) && !runs.starts_with(point))
    }))
}

/// The fifth field, in which spaces and backslashes are written as in `\040`.
fn mount_point(line: &[u8]) -> Option<PathBuf> {
    let field = line.split(|byte| *byte == b' ').nth(4)?;
    let mut pieces = field.split(|byte| *byte == b'\\');
    let mut path = pieces.next()?.to_vec();
    for piece in pieces {
        let (digits, rest) = piece.split_at_checked(3)?;
        path.push(u8::from_str_radix(str::from_utf8(digits).ok()?, 8).ok()?);
        path.extend(rest);
    }
    Some(OsString::from_vec(path).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mounts_are_found_in_a_folder_and_above_it() {
        let line = br"36 35 98:0 /mnt1 /my\040runs/a\134b rw,noatime - ext3 /dev/root rw";
        assert_eq!(mount_point(line), Some(r"/my runs/a\b".into()));
        let crossed = |runs, run| crossed(Path::new(runs), Path::new(run)).unwrap();
        assert!(crossed("/", "/proc").is_some());
        assert!(crossed("/", "/proc/self").is_some());
        assert_eq!(crossed("/proc", "/proc/self"), None);
    }
}
