//! Flags of the commands that execute what a stored folder names.

#[derive(clap::Args, Clone, Copy, Debug, Default)]
pub struct ConsentArgs {
    /// Do not ask before using the commands, programs or lab of a folder that was not recorded here
    #[arg(long, conflicts_with = "untrusted")]
    pub yes: bool,
    /// Refuse a stored folder that brings its own commands, programs, folders to delete or lab
    #[arg(long)]
    pub untrusted: bool,
}
