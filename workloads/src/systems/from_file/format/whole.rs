//! The fields that a system's file has gained since [`SystemFile`] was released, to which none can be added.

use std::{collections::BTreeMap, fmt};

use schemars::JsonSchema;
use serde::{
    Deserialize, Deserializer,
    de::{
        DeserializeSeed, Error, MapAccess, Visitor,
        value::{MapAccessDeserializer, StrDeserializer},
    },
};

use super::{StepDefinition, SystemFile};

pub const IMAGE: &str = "image";
pub const PROCEDURES: &str = "procedures";

/// A clustered product, as shell commands. A file needs `name` and `write`; `program` and `start`, or else `processes` or
/// `image`; and `join` or `client`. It may have 10,000 steps, 1,000 items in each other list, and 16 MiB of commands with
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

#[derive(Debug, Default, JsonSchema)]
#[non_exhaustive]
pub struct FurtherFields {
    /// The product's container image, in place of `packages`: a name in a registry, an archive from `docker save`, or an
    /// OCI folder. The file's commands then run in its root.
    pub image: Option<String>,
    /// Up to 64 procedures that only this product has, by their names for `--changes` and `--only`. A name is written
    /// like the system's, and cannot be that of one of the harness's operations, or of its procedures other than those
    /// about instances.
    #[serde(default)]
    pub procedures: BTreeMap<String, ProcedureDefinition>,
}

/// An action on one member, after which the members and the data are as before. It may be repeated after a failure.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename = "Procedure")]
#[non_exhaustive]
pub struct ProcedureDefinition {
    /// A few words for `--help`.
    #[serde(default)]
    pub description: String,
    /// The steps, on one member. `{via}` is another member.
    pub steps: Vec<StepDefinition>,
    /// How the product shows that the steps took effect.
    pub evidence: EvidenceDefinition,
}

/// A command that is repeated on the member for up to 10 s, until it shows the effect.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename = "Evidence")]
#[non_exhaustive]
pub struct EvidenceDefinition {
    /// The command, with the values that the steps have captured. It must exit with 0, whether or not it finds the
    /// effect.
    pub run: String,
    /// A pattern that its output matches only if the effect is there.
    pub shows: String,
}

impl FurtherFields {
    /// The steps of each procedure, as [`SystemFile::operations`] has the others.
    pub(crate) fn operations(&self) -> impl Iterator<Item = (&'static str, &[StepDefinition])> {
        let all = self.procedures.values();
        all.map(|procedure| (PROCEDURES, &procedure.steps[..]))
    }
}

// serde's `flatten` would do this too, but it loses the positions of errors, and cannot refuse unknown fields.
impl<'de> Deserialize<'de> for WholeFile {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(WholeFileVisitor)
    }
}

struct WholeFileVisitor;

impl<'de> Visitor<'de> for WholeFileVisitor {
    type Value = WholeFile;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("struct SystemFile")
    }

    fn visit_map<Map: MapAccess<'de>>(self, map: Map) -> Result<WholeFile, Map::Error> {
        let mut further = FurtherFields::default();
        let released = ReleasedFields {
            map,
            further: &mut further,
        };
        let file = SystemFile::deserialize(MapAccessDeserializer::new(released))?;
        Ok(WholeFile { file, further })
    }
}

/// The file's mapping without the further fields, which it puts aside as it meets them.
struct ReleasedFields<'a, Map> {
    map: Map,
    further: &'a mut FurtherFields,
}

impl<'de, Map: MapAccess<'de>> MapAccess<'de> for ReleasedFields<'_, Map> {
    type Error = Map::Error;

    fn next_key_seed<Seed: DeserializeSeed<'de>>(
        &mut self,
        mut seed: Seed,
    ) -> Result<Option<Seed::Value>, Map::Error> {
        loop {
            match self.map.next_key_seed(KeyReader(seed))? {
                None => return Ok(None),
                Some(ReadKey::Released(key)) => return Ok(Some(key)),
                Some(ReadKey::Image(unused)) => {
                    (self.further.image, seed) = (self.map.next_value()?, unused);
                }
                Some(ReadKey::Procedures(unused)) => {
                    (self.further.procedures, seed) = (self.map.next_value()?, unused);
                }
            }
        }
    }

    fn next_value_seed<Seed: DeserializeSeed<'de>>(
        &mut self,
        seed: Seed,
    ) -> Result<Seed::Value, Map::Error> {
        self.map.next_value_seed(seed)
    }
}

/// Reads a key with the reader of [`SystemFile`], unless it is that of a further field.
struct KeyReader<Seed>(Seed);

/// A further field hands the reader back, for the next key.
enum ReadKey<Seed, Key> {
    Released(Key),
    Image(Seed),
    Procedures(Seed),
}

impl<'de, Seed: DeserializeSeed<'de>> DeserializeSeed<'de> for KeyReader<Seed> {
    type Value = ReadKey<Seed, Seed::Value>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_identifier(self)
    }
}

impl<'de, Seed: DeserializeSeed<'de>> Visitor<'de> for KeyReader<Seed> {
    type Value = ReadKey<Seed, Seed::Value>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("field identifier")
    }

    fn visit_str<E: Error>(self, key: &str) -> Result<Self::Value, E> {
        match key {
            IMAGE => Ok(ReadKey::Image(self.0)),
            PROCEDURES => Ok(ReadKey::Procedures(self.0)),
            _ => match self.0.deserialize(StrDeserializer::<E>::new(key)) {
                Ok(key) => Ok(ReadKey::Released(key)),
                // The error ends with the list of the known fields.
                Err(unknown) => Err(E::custom(format!("{unknown}, `{IMAGE}`, `{PROCEDURES}`"))),
            },
        }
    }
}
