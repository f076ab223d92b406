//! The storage behind a data folder: the node's disk, a size-limited file system, or a fault-injecting layer.

use harness_capabilities::CapabilityError;
use harness_config::options::{OptionError, OptionSpec, Type, Values};
use harness_lab::Node;
use serde::{Deserialize, Serialize};

use super::{data_layer, data_mount, supervised::Supervised};

pub const SIZE_OPTION: OptionSpec = OptionSpec::new(
    "data-size",
    Type::Text("BYTES"),
    "Give each node's data folder its own file system of this size, such as 64MiB, so that it can fill up \
     [default: an ordinary folder]",
);
pub const LAYER_OPTION: OptionSpec = OptionSpec::new(
    "data-layer",
    Type::Switch,
    "Put a FUSE layer over each node's data folder, which sees, fails, stalls or drops file operations, for the \
     faults io-error, stall-io and lose-writes and the trigger @io; not with --data-size",
)
.default("false");

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Storage {
    pub size_bytes: Option<u64>,
    pub layer: bool,
}

impl Storage {
    pub fn from_values(values: &Values) -> Result<Self, OptionError> {
        let size = values
            .text("data-size")
            .map(data_mount::parse_size)
            .transpose();
        let size_bytes = size.map_err(|error| OptionError::new("data-size", error))?;
        let layer = values.switch("data-layer");
        if layer && size_bytes.is_some() {
            return Err(OptionError::new(
                "data-layer",
                "a data folder with a layer cannot have a size as well; leave out data-size, and let writes fail with io-error/errno=ENOSPC/ops=write",
            ));
        }
        Ok(Self { size_bytes, layer })
    }

    pub fn is_mounted(self) -> bool {
        self.layer || self.size_bytes.is_some()
    }

    pub fn is_plain(&self) -> bool {
        !self.is_mounted()
    }

    /// Kills the process, runs the script `release`, removes the process's folder, and makes an empty data
    /// folder.
    pub async fn wipe(
        self,
        node: &Node,
        process: &Supervised,
        release: &str,
    ) -> Result<(), CapabilityError> {
        let base = process.base;
        let script = [
            &data_layer::unmount(base),
            &data_mount::unmount(base),
            release,
        ]
        .join("\n");
        process.wipe(node, &script).await?;
        if let Some(size_bytes) = self.size_bytes {
            data_mount::limit(node, base, size_bytes).await?;
        }
        if self.layer {
            data_layer::install(node, base).await?;
        }
        Ok(())
    }
}
