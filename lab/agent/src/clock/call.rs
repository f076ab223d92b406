//! Runs another process's clock functions from a copy of its vDSO. Kept small because it is unsafe.
#![expect(
    unsafe_code,
    reason = "code of another process is mapped and called, once it is known to be ours"
)]

use std::{ffi::c_void, io, ptr};

use super::notes::PatchRecord;

/// `clock_gettime` of a process.
type Gettime = extern "C" fn(libc::clockid_t, *mut libc::timespec) -> libc::c_int;

/// An executable copy of a process's vDSO. Only the code that the agent generated is ever called.
pub struct VdsoCopy {
    start: *mut c_void,
    bytes: usize,
    /// Offset of `clock_gettime`. It leads to code from [`super::code`], which uses nothing outside the copy.
    gettime: usize,
}

impl VdsoCopy {
    /// Maps the image if it contains all recorded patches. Otherwise returns `None`.
    /// Errors: mapping fails, or the recorded code is not what this agent generates.
    pub fn of(image: &[u8], notes: &PatchRecord) -> io::Result<Option<Self>> {
        if !notes.matches_generated_code() {
            return Err(io::Error::other(
                "the notes file does not match this agent's code",
            ));
        }
        let mut all = std::iter::once(&notes.cave).chain(&notes.jumps);
        if !all.all(|patch| patch.is_in(image)) {
            return Ok(None);
        }
        Self::map(image, notes.gettime).map(Some)
    }

    /// The caller guarantees that a generated `clock_gettime` starts at offset `gettime`.
    fn map(image: &[u8], gettime: usize) -> io::Result<Self> {
        // SAFETY: the kernel chooses the address, so the new mapping overlaps no existing one.
        let start = unsafe {
            libc::mmap(
                ptr::null_mut(),
                image.len(),
                libc::PROT_READ | libc::PROT_WRITE,
                libc::MAP_PRIVATE | libc::MAP_ANONYMOUS,
                -1,
                0,
            )
        };
        if start == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        let copy = Self {
            start,
            bytes: image.len(),
            gettime,
        };
        // SAFETY: the mapping is as long as the image, writable and not aliased.
        unsafe { ptr::copy_nonoverlapping(image.as_ptr(), start.cast(), image.len()) };
        // SAFETY: the range is exactly the mapping created above.
        let result =
            unsafe { libc::mprotect(start, image.len(), libc::PROT_READ | libc::PROT_EXEC) };
        if result < 0 {
            return Err(io::Error::last_os_error());
        }
        Ok(copy)
    }

    /// Calls the copy's `clock_gettime` and returns nanoseconds.
    /// Errors: the errno that the function returned.
    pub fn gettime(&self, clock: libc::clockid_t) -> io::Result<i64> {
        // SAFETY: by the contract of `map`, a function of this type starts there. It lives as long as `self`.
        let function: Gettime = unsafe { std::mem::transmute(self.start.byte_add(self.gettime)) };
        let mut time = libc::timespec {
            tv_sec: 0,
            tv_nsec: 0,
        };
        let result = function(clock, &raw mut time);
        if result != 0 {
            return Err(io::Error::from_raw_os_error(-result));
        }
        Ok(time
            .tv_sec
            .saturating_mul(1_000_000_000)
            .saturating_add(time.tv_nsec))
    }
}

impl Drop for VdsoCopy {
    fn drop(&mut self) {
        // SAFETY: this is the mapping that `map` created, and no pointer into it outlives `self`.
        let _ = unsafe { libc::munmap(self.start, self.bytes) };
    }
}

#[cfg(all(test, target_arch = "x86_64"))]
mod tests {
    use super::*;
    use crate::{
        clock::code::{Cave, ClockFunction, Shift},
        node,
    };

    /// Tolerance between two consecutive readings of a clock.
    const APART_NS: i64 = 500_000_000;

    fn shifts() -> [Shift; 6] {
        let base_ns = node::clock().monotonic_ns;
        [
            Shift::Jump {
                by_ns: 3_600_000_000_000,
            },
            Shift::Jump { by_ns: -1 },
            // Before 1970: seconds are negative then, nanoseconds never.
            Shift::Jump {
                by_ns: -4_000_000_000_123_456_789,
            },
            Shift::Strobe {
                by_ns: 60_000_000_000,
                period_ns: 3_600_000_000_000,
                base_ns,
            },
            Shift::Strobe {
                by_ns: 60_000_000_000,
                period_ns: 3_600_000_000_000,
                base_ns: base_ns - 3_600_000_000_000,
            },
            Shift::Skew {
                rate_ppm: -500_000,
                base_ns: base_ns - 1_000_000_000_000,
            },
        ]
    }

    #[track_caller]
    fn near(what: &str, read_ns: i64, expected_ns: i64) {
        let apart = (read_ns - expected_ns).abs();
        assert!(apart < APART_NS, "{what}: {read_ns} and {expected_ns}");
    }

    #[test]
    fn the_wall_clock_is_shifted_and_no_other() {
        for shift in shifts() {
            let cave = Cave::new(shift);
            let copy = VdsoCopy::map(&cave.code, cave.entry(ClockFunction::Gettime)).unwrap();
            let read = |clock| copy.gettime(clock);
            let now = node::clock();
            let off_ns = shift.at_ns(now.monotonic_ns);
            for clock in [
                libc::CLOCK_REALTIME,
                libc::CLOCK_REALTIME_COARSE,
                libc::CLOCK_TAI,
            ] {
                let what = format!("{shift:?} {clock}");
                near(&what, read(clock).unwrap(), now.wall_ns + off_ns);
            }
            near(
                "monotonic",
                read(libc::CLOCK_MONOTONIC).unwrap(),
                now.monotonic_ns,
            );
            let refused = read(99).unwrap_err();
            assert_eq!(refused.raw_os_error(), Some(libc::EINVAL));
        }
    }

    #[test]
    fn gettimeofday_and_time_agree_and_accept_null() {
        type Gettimeofday = extern "C" fn(*mut libc::timeval, *mut libc::timezone) -> libc::c_int;
        type Time = extern "C" fn(*mut libc::time_t) -> libc::time_t;
        for shift in shifts() {
            let cave = Cave::new(shift);
            let copy = VdsoCopy::map(&cave.code, cave.entry(ClockFunction::Gettime)).unwrap();
            let now = node::clock();
            let expected_ns = now.wall_ns + shift.at_ns(now.monotonic_ns);
            // SAFETY: functions of these types begin there, in the code that was just made.
            let (gettimeofday, time) = unsafe {
                let at = |function| copy.start.byte_add(cave.entry(function));
                (
                    std::mem::transmute::<*mut c_void, Gettimeofday>(at(
                        ClockFunction::Gettimeofday,
                    )),
                    std::mem::transmute::<*mut c_void, Time>(at(ClockFunction::Time)),
                )
            };
            let mut value = libc::timeval {
                tv_sec: 0,
                tv_usec: -1,
            };
            assert_eq!(gettimeofday(&raw mut value, ptr::null_mut()), 0);
            assert!((0..1_000_000).contains(&value.tv_usec), "{}", value.tv_usec);
            let read_ns = value.tv_sec * 1_000_000_000 + value.tv_usec * 1_000;
            near("gettimeofday", read_ns, expected_ns);
            assert_eq!(gettimeofday(ptr::null_mut(), ptr::null_mut()), 0);
            let mut kept = 0;
            let returned = time(&raw mut kept);
            assert_eq!(returned, kept);
            assert!((returned - expected_ns.div_euclid(1_000_000_000)).abs() <= 1);
            assert!((time(ptr::null_mut()) - returned).abs() <= 1);
        }
    }
}
