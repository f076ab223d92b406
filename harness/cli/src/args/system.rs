//! Arguments of `harness system`.

use clap::{Args, Subcommand, ValueEnum};
use harness_engine::schema;

use super::{LabFlags, flags::SystemOptions};

#[derive(Args, Debug)]
pub struct SystemArgs {
    #[command(subcommand)]
    pub command: SystemCommand,
}

#[derive(Subcommand, Debug)]
pub enum SystemCommand {
    /// Write NAME.yaml, and a client in the folder NAME
    New {
        /// Lower-case letters, digits and dashes
        name: String,
        /// Copy the files of this built-in system instead of an empty form
        #[arg(long, value_name = "SYSTEM")]
        from: Option<String>,
        /// The product's container image; the form gets its entry point, ports and volumes
        #[arg(long, value_name = "IMAGE")]
        image: Option<String>,
    },
    /// Try each part of a system's file on real nodes, and stop at the first that fails
    Check(Box<SystemCheckArgs>),
    /// Print the JSON Schema of a kind of YAML file, for editors
    Schema {
        /// The kind of file
        #[arg(value_enum, default_value_t = FileKind::System)]
        kind: FileKind,
    },
}

#[derive(Args, Debug)]
pub struct SystemCheckArgs {
    /// The system's file, or the name of a built-in one
    #[arg(value_name = "FILE")]
    pub file: String,
    /// Only read the file
    #[arg(long)]
    pub dry_run: bool,
    /// Print a JSON line for each part
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub choice: LabFlags,
    #[command(flatten)]
    pub system_options: SystemOptions,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum FileKind {
    System,
    Scenario,
    Campaign,
    Lab,
    Known,
}

impl FileKind {
    pub fn schema(self) -> serde_json::Value {
        match self {
            Self::System => schema::system(),
            Self::Scenario => schema::scenario(),
            Self::Campaign => schema::campaign(),
            Self::Lab => schema::lab(),
            Self::Known => schema::known(),
        }
    }
}
