//! A system whose product is a container image: the shell scripts that give it a root on a node, and run its commands there.
//!
//! Contract:
//! - a wipe gives the node a new root, as a new container has; so does the first start after an upgrade or a boot;
//! - what must last longer is in the system's folder: the image's volumes, the file's `data` and `logs`, and cores.
//!
//! For a system from packages, a function here leaves its script as it is, or returns an empty one.

use std::path::Path;

use harness_capabilities::CapabilityError;
use harness_core::frame::image::{
    ENTRY_POINT, MOUNTS_FILE, OWN_FOLDER, ROOT, STOP_SIGNAL_FILE, UNPACKED,
};
use harness_lab::{
    Node,
    cores::FIND_NAMES,
    image::product::{in_image, in_image_as_harness},
    shell::quote,
};

use super::{FileSystem, template};
use crate::systems::supervised::read_if_exists;

/// On the node, where the changes to the root are kept. It is in memory, because an overlay cannot write to another.
const CHANGES: &str = "/.harness/changes";
/// In the root, a file that is as old as the root.
const MADE_FILE: &str = "/.harness/made";

/// Prints the version and the digest of the image that the next new root has.
pub(super) fn print_version() -> String {
    format!("cat {UNPACKED}{OWN_FOLDER}/version")
}

impl FileSystem {
    pub(super) fn has_image(&self) -> bool {
        self.settings.image.is_some()
    }

    /// The user of the server is that of all commands.
    fn user_in_image(&self) -> Option<&str> {
        self.definition.processes[0].user.as_deref()
    }

    /// The number and the name of the signal by which the running image wants to be stopped, if it names one.
    pub(super) async fn own_stop_signal(
        &self,
        node: &Node,
    ) -> Result<Option<(i32, String)>, CapabilityError> {
        if !self.has_image() {
            return Ok(None);
        }
        let text = read_if_exists(node, Path::new(&format!("{ROOT}{STOP_SIGNAL_FILE}"))).await?;
        let words = text.as_deref().and_then(|text| text.split_once(' '));
        Ok(words.and_then(|(number, name)| Some((number.parse().ok()?, name.to_owned()))))
    }

    /// The script for a node that runs a command of the file.
    pub(super) fn in_root(&self, script: String) -> String {
        match self.has_image() {
            true => format!("exec {}", in_image(self.user_in_image(), &script)),
            false => script,
        }
    }

    /// A command that prints the real path on the node of a program, and fails if there is none.
    pub(super) fn locate(&self, program: &str) -> String {
        let find = |word: &str| format!(r#"readlink -f "$(command -v {word})""#);
        if !self.has_image() {
            return find(&quote(program));
        }
        let word = match program {
            ENTRY_POINT => format!(r#""$(cat {OWN_FOLDER}/program)""#),
            _ => quote(program),
        };
        // The node's program of that name must not stand in for the image's.
        let script = format!(
            r#"path=$({}) && case $path in {OWN_FOLDER}/*) false ;; *) echo "{ROOT}$path" ;; esac"#,
            find(&word)
        );
        in_image(self.user_in_image(), &script)
    }

    /// Where the log with this position among the file's is kept, if the file names a path in the image for it.
    pub(super) fn kept_log(&self, index: usize, path: &str) -> Option<String> {
        let is_in_root = self.has_image() && !path.starts_with(self.process.base);
        let name = path.rsplit('/').next().unwrap_or_default();
        is_in_root.then(|| self.path(&format!("run/log-{}/{name}", index + 1)))
    }

    /// Moves the cores from the image's working folder to where the harness looks for them.
    pub(super) fn keep_cores(&self) -> String {
        if !self.has_image() {
            return String::new();
        }
        let script = format!(
            "find . -maxdepth 1 -type f {FIND_NAMES} -newer {MADE_FILE} -exec mv --backup=numbered -t {} {{}} +",
            self.path("run")
        );
        format!(
            "[ ! -e {ROOT}{MADE_FILE} ] || {} >&2\n",
            in_image_as_harness(&script)
        )
    }

    /// Replaces the root, unless it is whole and of the image that is installed.
    pub(super) fn renew_root_if_outdated(&self, node: &Node) -> String {
        if !self.has_image() {
            return String::new();
        }
        format!(
            "if [ ! -e {ROOT}{MADE_FILE} ] || ! cmp -s {UNPACKED}{OWN_FOLDER}/stamp {ROOT}{OWN_FOLDER}/stamp; then\n{}{}fi\n",
            self.keep_cores(),
            self.new_root(node)
        )
    }

    /// Replaces the root. A kernel without overlays gets a copy.
    pub(super) fn new_root(&self, node: &Node) -> String {
        if !self.has_image() {
            return String::new();
        }
        format!(
            r#"for folder in {ROOT} {CHANGES}; do ! mountpoint -q $folder || umount -l $folder; done
rm -rf {ROOT}/* {ROOT}/.[!.]*
mkdir -p {ROOT} {CHANGES} && mount -t tmpfs tmpfs {CHANGES} && mkdir {CHANGES}/upper {CHANGES}/work || exit 1
mount -t overlay -o lowerdir={UNPACKED},upperdir={CHANGES}/upper,workdir={CHANGES}/work overlay {ROOT} 2>/dev/null ||
  cp -a {UNPACKED}/. {ROOT} || exit 1
HARNESS_OWNER=$({owner}) && export HARNESS_OWNER && {furnish} </etc/hosts >&2 || exit 1
"#,
            owner = in_image(
                self.user_in_image(),
                &format!("{OWN_FOLDER}/bin/stat -Lc %u:%g /proc/self")
            ),
            furnish = in_image_as_harness(&self.furnish(node)),
        )
    }

    /// The script that completes a new root from within. Its input is the node's `/etc/hosts`.
    ///
    /// As a volume of Docker does, a data folder begins with what the image has at that path.
    fn furnish(&self, node: &Node) -> String {
        let folders = self
            .file
            .data
            .iter()
            .map(|folder| quote(folder.trim_end_matches('/')));
        let mut script = format!(
            r#"set -e
mkdir -p /etc && rm -f /etc/hosts /etc/hostname && cat >/etc/hosts && uname -n >/etc/hostname
[ -e /tmp ] || mkdir -m 1777 /tmp
: >{MOUNTS_FILE}
{{ printf '%s\n' {folders}; cat {OWN_FOLDER}/volumes; }} | sed -n '\|^/.|p' | sort -u >{OWN_FOLDER}/folders
while read -r folder; do mkdir -p "$folder"; done <{OWN_FOLDER}/folders
while read -r folder; do
  kept={data}/volume$(printf %s "$folder" | tr -c 'A-Za-z0-9._' -)
  # /data/a/b and /data/a-b get the same name.
  while cut -d' ' -f1 {MOUNTS_FILE} | grep -qxF "$kept"; do kept=$kept-; done
  if [ ! -d "$kept" ]; then
    cp -a "$folder/." "$kept"
    [ "$HARNESS_OWNER" = 0:0 ] || chown "$HARNESS_OWNER" "$kept"
  fi
  printf '%s %s\n' "$kept" "$folder" >>{MOUNTS_FILE}
done <{OWN_FOLDER}/folders
# A core is written to the working folder.
chmod a+w .
while read -r kept folder; do mount --bind "$kept" "$folder"; done <{MOUNTS_FILE}
"#,
            folders = Vec::from_iter(folders).join(" "),
            data = self.path("data"),
        );
        let values = self.values(node);
        for (index, path) in self.file.all_logs().enumerate() {
            let path = template::fill(path, &values);
            if let Some(kept) = self.kept_log(index, &path) {
                let (kept, path) = (quote(&kept), quote(&path));
                script += &format!(
                    "mkdir -p -m 777 \"$(dirname {kept})\"\nmkdir -p \"$(dirname {path})\"\nln -sfn {kept} {path}\n"
                );
            }
        }
        script + &format!(": >{MADE_FILE}\n")
    }
}
