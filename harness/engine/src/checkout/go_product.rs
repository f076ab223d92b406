//! The default settings of a checkout that has the system's own programs, as the commands of a Go module.
//!
//! Go's convention says where each program is: in `cmd/NAME`, or in `NAME`. The system says what else they need.

use std::path::{Path, PathBuf};

use harness_config::options::Values;
use harness_core::text::shell_word;
use harness_lab::image::Suite;
use harness_workloads::systems::SystemDescriptor;

const TOOLS: [&str; 4] = ["gcc", "golang-go", "libc6-dev", "pkgconf"];
/// Go fetches the toolchain that `go.mod` asks for, and its compiler collects garbage less often.
const VARIABLES: &str = "GOTOOLCHAIN=auto GOGC=400 CGO_LDFLAGS_ALLOW='-Wl,-z,now|-Wl,-wrap,.*'";
/// Crash points and changed lines come from Go's own tables, so the time for debug information is saved.
const FLAGS: &str = "-ldflags=-w -gcflags=all=-dwarf=false";
/// Where a program goes that the system looks up in `PATH`.
const PROGRAMS_FOLDER: &str = "/usr/local/bin";

pub(super) struct GoProductBuild {
    pub command: String,
    pub packages: Vec<String>,
    pub suite: Suite,
}

impl GoProductBuild {
    /// `None` unless the system is written in Go, and the checkout has each of its programs.
    pub fn find(checkout: &Path, system: &SystemDescriptor, values: &Values) -> Option<Self> {
        // The validation of the run refuses wrong options.
        let configured = system.with_options(&mut values.clone());
        let configured = configured.or_else(|_| system.with_options(&mut Values::default()));
        let offer = configured.ok()?.offer();
        let needs = offer.go_needs?;
        let mut command = format!("export {VARIABLES}\n");
        for program in offer.needs?.programs {
            let installed = Path::new(PROGRAMS_FOLDER).join(program);
            let package = package_of(checkout, &installed)?;
            command += &format!(
                "go build -v -tags={} {FLAGS} -o \"$DESTDIR\"{} {}\n",
                shell_word(needs.tags),
                shell_word(&installed.to_string_lossy()),
                shell_word(&package.to_string_lossy())
            );
        }
        let packages = TOOLS.iter().chain(needs.libraries);
        Some(Self {
            command,
            packages: packages.map(|name| (*name).to_owned()).collect(),
            suite: needs.suite,
        })
    }
}

/// The folder of the program's source, relative to the checkout.
fn package_of(checkout: &Path, program: &Path) -> Option<PathBuf> {
    let name = program.file_name()?;
    let candidates = ["./cmd", "."].map(|folder| Path::new(folder).join(name));
    candidates
        .into_iter()
        .find(|package| checkout.join(package).is_dir())
}
