//! Splits the fields of a system's file between the released `SystemFile`, which cannot grow, and `FurtherFields`.

/// Declares both parts, and the mapping with all their fields that a file is read as.
macro_rules! system_file {
    (
        $($(#[$meta:meta])* pub $field:ident: $type:ty,)*
        further:
        $($(#[$further_meta:meta])* pub $further:ident: $further_type:ty,)*
    ) => {
        /// A clustered product, as shell commands. A file needs `name` and `write`; `program` and `start`, or else `processes` or
        /// `image`; and `join`, `client` or `api`. It may have 10,000 steps, 1,000 items in each other list, and 16 MiB of commands with
        /// their values inserted.
        #[derive(Debug, JsonSchema)]
        #[serde(deny_unknown_fields)]
        #[non_exhaustive]
        pub struct WholeFile {
            #[serde(flatten)]
            pub file: SystemFile,
            #[serde(flatten)]
            pub further: FurtherFields,
        }

        /// A clustered product, as commands.
        #[derive(Debug, Deserialize, JsonSchema)]
        #[serde(deny_unknown_fields, rename_all = "kebab-case")]
        pub struct SystemFile {
            $($(#[$meta])* pub $field: $type,)*
        }

        #[derive(Debug, Default, JsonSchema)]
        #[serde(rename_all = "kebab-case")]
        #[non_exhaustive]
        pub struct FurtherFields {
            $($(#[$further_meta])* pub $further: $further_type,)*
        }

        // serde's `flatten` would read both parts too, but it loses the positions of errors.
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields, rename_all = "kebab-case", expecting = "struct SystemFile")]
        struct WrittenSystem {
            $($(#[$meta])* $field: $type,)*
            $($(#[$further_meta])* $further: $further_type,)*
        }

        impl<'de> Deserialize<'de> for WholeFile {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let written = WrittenSystem::deserialize(deserializer)?;
                Ok(Self {
                    file: SystemFile { $($field: written.$field,)* },
                    further: FurtherFields { $($further: written.$further,)* },
                })
            }
        }
    };
}
