//! Parses `lab.yaml` (the inventory) into a lab specification.
//!
//! ```yaml
//! provider: ssh                 # existing machines
//! defaults:                     # for fields that a node omits
//!   user: ops
//!   key: /home/me/.ssh/id_ed25519
//!   sudo: true
//!   known_hosts: /home/me/.ssh/known_hosts
//!   jump: ops@192.0.2.1         # a jump host, also as host:port or as fields
//! nodes:
//!   - name: n1
//!     address: 192.0.2.11       # where the other nodes reach it: an IP address, or a name resolved locally
//!     host: node1.example.org   # where we reach it, if that differs
//!   - { name: n2, address: 192.0.2.12, port: 2222, user: root, sudo: false, jump: none }
//!   - { name: n3, address: node3.example.org, jump: { host: 192.0.2.1, user: ops } }
//! ```
//!
//! or `provider: lxc` with `nodes: 5`, `suite`, `with`, `packages`, `bridge` and `subnet`, each with a
//! default; or `provider: qemu` with those, `memory` and `cpus`; or `provider: lxd` (see `inventory/lxd.rs`).
//!
//! Unknown fields are errors. An error names the file, line, field and remedy. Relative paths are relative
//! to the inventory. Every host needs a `host_key` or `known_hosts`.

mod endpoint;
mod lxd;
mod machines;
mod write;

pub use write::write;

use std::{
    borrow::Cow,
    cell::RefCell,
    collections::BTreeSet,
    fmt,
    path::{Path, PathBuf},
};

use harness_config::yaml::{Document, YamlError, YamlStep};
use harness_core::length;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, de::IgnoredAny};

use self::endpoint::Lookup;
use crate::{
    error::LabError,
    image::{OwnBuild, Recipe, Software, SoftwareCatalog, Suite},
    provider::{BuiltInSpec, DEFAULT_BRIDGE, DEFAULT_NODES, DEFAULT_SYSTEM, LabSpec, QemuSpec},
    record::BadField,
    subnet::{Subnet, SubnetError},
};

#[derive(Deserialize)]
struct InventoryHead {
    provider: Option<RawProvider>,
}

#[derive(Deserialize)]
struct SuiteField {
    suite: Option<Suite>,
}

#[derive(Deserialize)]
struct NodesField {
    nodes: Option<IgnoredAny>,
}

#[derive(Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(title = "Provider")]
enum RawProvider {
    /// Containers on this machine.
    Lxc,
    /// Instances of an LXD or Incus server.
    Lxd,
    /// Virtual machines on this machine.
    Qemu,
    /// Machines that exist already.
    Ssh,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(title = "Containers and virtual machines")]
struct RawBuiltIn {
    /// `lxc` or `qemu`.
    #[serde(rename = "provider")]
    _provider: RawProvider,
    /// The number of nodes, from 1 to 16. They are named `n1`, `n2`, and so on. The default is 5.
    nodes: Option<usize>,
    /// The Debian release. The default is `bookworm`, or else the first that has the system.
    suite: Option<Suite>,
    /// The systems to install, each as `NAME` or `NAME@VERSION`. The default is `[dqlite]`.
    with: Option<BTreeSet<String>>,
    /// Further Debian packages.
    #[serde(default)]
    packages: BTreeSet<String>,
    /// The name of the bridge: a lower-case letter, then up to 10 lower-case letters and digits. The default is
    /// `harness0`.
    bridge: Option<String>,
    /// A private IPv4 subnet, /16 to /27. The controller gets its 1st address, and the nodes start at the 11th. The
    /// default is `10.83.0.0/24`.
    subnet: Option<String>,
    /// With `qemu`: the memory of each machine, from `256MiB` to `64GiB`. The default is `1GiB`.
    memory: Option<String>,
    /// With `qemu`: the processors of each machine, from 1 to 16. The default is 1.
    cpus: Option<u32>,
    /// Older runs stored this in their copy. It is ignored, because their command names the same builds.
    #[serde(rename = "own_builds")]
    #[schemars(skip)]
    _own_builds: Option<Vec<OwnBuild>>,
}

/// The JSON Schema of an inventory: the fields of one of the providers.
pub struct InventorySchema;

impl JsonSchema for InventorySchema {
    fn schema_name() -> Cow<'static, str> {
        "Lab".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let of = |providers: &[&str], fields: Schema| json_schema!({ "if": { "properties": { "provider": { "enum": providers } } }, "then": fields });
        json_schema!({
            "description": "The nodes of a lab. The provider decides which further fields the file has. A relative path counts from the folder of the file.",
            "required": ["provider"],
            "properties": { "provider": {
                "description": "What supplies the nodes.",
                "allOf": [generator.subschema_for::<RawProvider>()],
            } },
            "allOf": [
                of(&["lxc", "qemu"], generator.subschema_for::<RawBuiltIn>()),
                of(&["lxd"], generator.subschema_for::<lxd::RawLxd>()),
                of(&["ssh"], generator.subschema_for::<machines::RawMachines>()),
            ],
        })
    }
}

/// Reads an inventory.
/// Fails if the file cannot be read, something in it is wrong, or a file that it names cannot be used.
pub fn read(file: &Path, catalog: SoftwareCatalog) -> Result<LabSpec, YamlError> {
    let document = Document::read(file)?;
    let reader = InventoryReader::new(&document, &endpoint::look_up);
    let spec = reader.resolved(catalog)?;
    match reader.files.into_inner().into_iter().next() {
        Some(error) => Err(error),
        None => Ok(spec),
    }
}

/// Like `read`, but ignores unusable key and known-hosts files, which `harness doctor` reports itself.
/// Fails if the file cannot be read, or something in it is wrong.
pub fn read_without_files(file: &Path, catalog: SoftwareCatalog) -> Result<LabSpec, YamlError> {
    let document = Document::read(file)?;
    InventoryReader::new(&document, &endpoint::look_up).resolved(catalog)
}

/// Reads an inventory's text; `file` is for messages and for relative paths. Files and systems that it names
/// are not looked up.
pub fn parse(file: &Path, text: &str) -> Result<LabSpec, YamlError> {
    let document = Document::from_bytes(file, text.as_bytes())?;
    InventoryReader::new(&document, &endpoint::look_up).spec()
}

/// Whether the inventory leaves the suite to the system under test.
pub fn omits_suite(file: &Path) -> bool {
    Document::read(file).is_ok_and(|document| has_no_suite(&document))
}

/// Whether the inventory leaves the number of nodes to the command.
pub fn omits_nodes(file: &Path) -> bool {
    Document::read(file).is_ok_and(|it| matches!(it.parse(), Ok(NodesField { nodes: None })))
}

fn has_no_suite(document: &Document) -> bool {
    matches!(document.parse(), Ok(SuiteField { suite: None }))
}

struct InventoryReader<'a> {
    document: &'a Document,
    lookup: &'a Lookup,
    /// Errors about the files that the inventory refers to.
    files: RefCell<Vec<YamlError>>,
}

impl<'a> InventoryReader<'a> {
    fn new(document: &'a Document, lookup: &'a Lookup) -> Self {
        Self {
            document,
            lookup,
            files: RefCell::default(),
        }
    }

    fn spec(&self) -> Result<LabSpec, YamlError> {
        match self.document.parse::<InventoryHead>()?.provider {
            Some(RawProvider::Lxc) => self.lxc().map(LabSpec::Lxc),
            Some(RawProvider::Qemu) => self.qemu().map(LabSpec::Qemu),
            Some(RawProvider::Lxd) => self.lxd().map(Box::new).map(LabSpec::Lxd),
            Some(RawProvider::Ssh) => self.machines().map(LabSpec::Ssh),
            None => Err(self.at(
                "provider",
                "is missing; write `provider: ssh` for machines that exist, `lxc`, `qemu` or `lxd` for nodes that are made",
            )),
        }
    }

    /// The lab, with the systems of its image looked up.
    fn resolved(&self, catalog: SoftwareCatalog) -> Result<LabSpec, YamlError> {
        let mut spec = self.spec()?;
        if let Some((_, image)) = spec.made_mut() {
            let lacking = image
                .systems()
                .iter()
                .filter_map(|name| Software::named(name, catalog).ok())
                .find(|software| !software.runs_in(image.suite(), true));
            if let Some(software) = lacking.filter(|_| has_no_suite(self.document)) {
                *image = image.on_suite(software.default_suite());
            }
            let contents = image
                .resolve(catalog)
                .map_err(|error| self.at("with", error))?;
            *image = contents.recipe;
        }
        Ok(spec)
    }

    /// An error at a top-level field.
    fn at(&self, field: &str, problem: impl fmt::Display) -> YamlError {
        self.document.error(&[YamlStep::Field(field)], problem)
    }

    fn at_bad(&self, field: BadField) -> YamlError {
        self.at(field.name, LabError::from(field))
    }

    fn lxc(&self) -> Result<BuiltInSpec, YamlError> {
        let raw: RawBuiltIn = self.document.parse()?;
        for (field, is_given) in [
            ("memory", raw.memory.is_some()),
            ("cpus", raw.cpus.is_some()),
        ] {
            if is_given {
                return Err(self.at(
                    field,
                    "is for virtual machines; leave it out, or write `provider: qemu`",
                ));
            }
        }
        self.built_in(raw)
    }

    fn qemu(&self) -> Result<QemuSpec, YamlError> {
        let mut raw: RawBuiltIn = self.document.parse()?;
        let (memory, cpus) = (raw.memory.take(), raw.cpus);
        let mut spec = QemuSpec::new(self.built_in(raw)?);
        if let Some(text) = memory {
            let bytes = length::parse_bytes(&text);
            let problem = || {
                self.at(
                    "memory",
                    format!("{text:?} is not a size; write it as in 512MiB or 2GiB"),
                )
            };
            spec.memory_mib = bytes.filter(|bytes| bytes >> 20 > 0).ok_or_else(problem)? >> 20;
        }
        spec.cpus = cpus.unwrap_or(spec.cpus);
        spec.check_memory()
            .map_err(|error| self.at("memory", error))?;
        spec.check_cpus().map_err(|error| self.at("cpus", error))?;
        Ok(spec)
    }

    fn built_in(&self, raw: RawBuiltIn) -> Result<BuiltInSpec, YamlError> {
        let image = self.recipe(raw.suite, raw.with, raw.packages)?;
        let spec = BuiltInSpec {
            nodes: raw.nodes.unwrap_or(DEFAULT_NODES),
            image,
            bridge: raw.bridge.unwrap_or_else(|| DEFAULT_BRIDGE.to_owned()),
            subnet: self.subnet(raw.subnet)?.unwrap_or_default(),
        };
        spec.check_fields().map_err(|field| self.at_bad(field))?;
        Ok(spec)
    }

    fn subnet(&self, text: Option<String>) -> Result<Option<Subnet>, YamlError> {
        text.map(|text| {
            text.parse()
                .map_err(|error: SubnetError| self.at("subnet", error))
        })
        .transpose()
    }

    fn recipe(
        &self,
        suite: Option<Suite>,
        with: Option<BTreeSet<String>>,
        packages: BTreeSet<String>,
    ) -> Result<Recipe, YamlError> {
        let systems = with.unwrap_or_else(|| BTreeSet::from([DEFAULT_SYSTEM.to_owned()]));
        Recipe::new(suite.unwrap_or_default(), systems, packages)
            .map_err(|error| self.at("packages", error))
    }

    /// A path of the inventory, relative to it unless it is absolute or begins with `~/` or `$HOME/`.
    fn path(&self, path: &Path) -> PathBuf {
        let home = ["~", "$HOME", "${HOME}"]
            .iter()
            .find_map(|home| path.strip_prefix(home).ok());
        if let (Some(rest), Some(home)) = (home, std::env::var_os("HOME")) {
            return Path::new(&home).join(rest);
        }
        let folder = self.document.file().parent().unwrap_or(Path::new(""));
        let joined = folder.join(path);
        std::path::absolute(&joined).unwrap_or(joined)
    }
}

#[cfg(test)]
#[path = "inventory_tests.rs"]
mod tests;
