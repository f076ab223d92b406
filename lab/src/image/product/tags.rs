//! Chooses one of the images of an archive or an OCI folder.

use std::{collections::BTreeMap, fs::File, io::Read as _, path::Path};

use serde::Deserialize;

/// The most that is read of a list of images.
pub(super) const INDEX_BYTES: u64 = 4 << 20;
const NAME_ANNOTATION: &str = "org.opencontainers.image.ref.name";
const SHOWN_TAGS: usize = 10;

/// An entry of such a list.
pub(super) struct Listed {
    /// One image may be listed under several names.
    digest: String,
    /// Each is a tag, or a whole name such as `mydb:1.4`.
    pub names: Vec<String>,
}

/// Empty if the list cannot be read.
pub(super) fn of_docker(manifest: &[u8]) -> Vec<Listed> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Entry {
        config: String,
        repo_tags: Option<Vec<String>>,
    }
    let entries: Vec<Entry> = serde_json::from_slice(manifest).unwrap_or_default();
    Vec::from_iter(entries.into_iter().map(|entry| Listed {
        digest: entry.config,
        names: entry.repo_tags.unwrap_or_default(),
    }))
}

/// Empty if the list cannot be read.
pub(super) fn of_oci(folder: &Path) -> Vec<Listed> {
    #[derive(Default, Deserialize)]
    struct Index {
        manifests: Vec<Entry>,
    }
    #[derive(Deserialize)]
    struct Entry {
        digest: String,
        #[serde(default)]
        annotations: BTreeMap<String, String>,
    }
    // Opening a pipe would wait for a writer.
    let path = Some(folder.join("index.json")).filter(|path| path.is_file());
    let file = path.and_then(|path| File::open(path).ok());
    let index = file.and_then(|file| {
        serde_json::from_reader(std::io::BufReader::new(file.take(INDEX_BYTES))).ok()
    });
    let Index { manifests } = index.unwrap_or_default();
    Vec::from_iter(manifests.into_iter().map(|mut entry| Listed {
        digest: entry.digest,
        names: Vec::from_iter(entry.annotations.remove(NAME_ANNOTATION)),
    }))
}

fn tag_of(name: &str) -> &str {
    name.rsplit(':').next().unwrap_or(name)
}

/// The position of the image with this tag, or without a tag of the only image. The error says what there is.
pub(super) fn choose(listed: &[Listed], tag: Option<&str>) -> Result<usize, String> {
    let with_name = |is_wanted: &dyn Fn(&str) -> bool| {
        Vec::from_iter(
            (0..listed.len()).filter(|at| listed[*at].names.iter().any(|name| is_wanted(name))),
        )
    };
    let candidates = match tag {
        None => Vec::from_iter(0..listed.len()),
        Some(tag) => match with_name(&|name| name == tag).first() {
            Some(exact) => vec![*exact],
            None => {
                with_name(&|name| tag_of(name) == tag || name.strip_suffix(":latest") == Some(tag))
            }
        },
    };
    let problem = match candidates[..] {
        [] => "it has no image with that tag",
        [first, ..]
            if candidates
                .iter()
                .all(|at| listed[*at].digest == listed[first].digest) =>
        {
            return Ok(first);
        }
        _ => "it has several images",
    };
    let names = listed.iter().flat_map(|image| &image.names);
    let tags = Vec::from_iter(names.take(SHOWN_TAGS).map(|name| tag_of(name)));
    Err(format!("{problem}; its tags are {tags:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tag_chooses_among_several_images_and_one_image_needs_none() {
        let two = of_docker(
            br#"[{"Config": "a", "RepoTags": ["db:1"]}, {"Config": "b", "RepoTags": ["db:2"]}]"#,
        );
        assert_eq!(choose(&two, Some("2")), Ok(1));
        assert_eq!(
            choose(&two, None).unwrap_err(),
            r#"it has several images; its tags are ["1", "2"]"#
        );
        assert!(choose(&two, Some("3")).unwrap_err().contains("no image"));
        let one = of_docker(
            br#"[{"Config": "a", "RepoTags": null}, {"Config": "a", "RepoTags": ["db:2"]}]"#,
        );
        assert_eq!(choose(&one, None), Ok(0));
    }
}
