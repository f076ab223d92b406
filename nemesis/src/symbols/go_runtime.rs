//! Finds what the agent needs in order to put a goroutine to sleep.

use std::{fmt, ops::Range};

use super::{Function, Symbols, elf::Elf};

/// An older Go may move an injected call to a thread that the agent does not trace. The call's next breakpoint then kills
/// the program. See golang/go#61732.
const FIRST_SAFE_RELEASE: u32 = 22;
/// Since Go 1.18, this header of `.go.buildinfo` is followed by the length of the version, and the version.
const BUILD_INFO_HEADER_BYTES: usize = 32;

/// The release of Go that built the program: 19 for Go 1.19.8. `None` before Go 1.18.
pub(super) fn release(elf: &Elf<'_>) -> Option<u32> {
    let (_, build_info) = elf.section(".go.buildinfo")?;
    release_in(build_info)
}

fn release_in(build_info: &[u8]) -> Option<u32> {
    let (length, rest) = build_info.get(BUILD_INFO_HEADER_BYTES..)?.split_first()?;
    let version = str::from_utf8(rest.get(..usize::from(*length))?).ok()?;
    let (_, numbers) = version.split_once("go1.")?;
    let minor = numbers
        .split(|letter: char| !letter.is_ascii_digit())
        .next()?;
    minor.parse().ok()
}

/// Offsets in the file of a Go program.
#[derive(Clone, Debug)]
pub struct GoRuntime {
    /// The functions that are written in Go.
    code: Range<u64>,
    debug_call: u64,
    sleep: u64,
}

impl Symbols {
    /// `None` unless the program was built by Go 1.22 or later, and uses `time.Sleep`.
    pub(crate) fn go_runtime(&self) -> Option<GoRuntime> {
        if self.go_release? < FIRST_SAFE_RELEASE {
            return None;
        }
        let is_go = |function: &&Function| {
            function
                .file
                .as_ref()
                .is_some_and(|file| file.ends_with(".go"))
        };
        let functions = self.functions().iter().filter(is_go);
        let start = functions.clone().map(|it| it.file_offset).min()?;
        let end = functions.map(|it| it.file_offset + it.size_bytes).max()?;
        Some(GoRuntime {
            code: start..end,
            debug_call: self.find("runtime.debugCallV2").ok()?.file_offset,
            sleep: self.find("time.Sleep").ok()?.file_offset,
        })
    }
}

/// The arguments for the agent.
impl fmt::Display for GoRuntime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Range { start, end } = self.code;
        write!(f, "{start} {end} {} {}", self.debug_call, self.sleep)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_release_of_go_is_read_from_the_build_information() {
        for (version, expected) in [
            ("go1.19.8", Some(19)),
            ("go1.22rc1", Some(22)),
            ("go1.26.0 X:nodwarf5", Some(26)),
            ("devel go1.27-5f3a1c0 Mon Jan 4", Some(27)),
            ("", None),
        ] {
            let mut bytes = vec![0; BUILD_INFO_HEADER_BYTES];
            bytes.push(version.len().try_into().unwrap());
            bytes.extend(version.bytes().chain(*b"9 path go1.99"));
            assert_eq!(release_in(&bytes), expected, "{version}");
        }
        assert_eq!(release_in(&[0; BUILD_INFO_HEADER_BYTES]), None);
    }
}
