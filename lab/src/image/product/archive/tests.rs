use super::*;

/// The type, the name, and the content or the link's target.
type Member<'a> = (EntryType, &'a str, &'a str);

const INDEX: Member<'static> = (EntryType::Regular, OCI_INDEX, "{}");

/// Unlike the library's setters, this takes any name.
fn header(kind: EntryType, name: &str, size_bytes: u64, target: &str) -> tar::Header {
    let mut header = tar::Header::new_gnu();
    header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
    header.as_old_mut().linkname[..target.len()].copy_from_slice(target.as_bytes());
    header.set_entry_type(kind);
    header.set_size(size_bytes);
    header.set_cksum();
    header
}

fn write_archive(folder: &Path, members: &[Member<'_>]) -> PathBuf {
    let path = folder.join("image.tar");
    let mut archive = tar::Builder::new(File::create(&path).unwrap());
    for (kind, name, text) in members {
        let (content, target) = if kind.is_file() {
            (*text, "")
        } else {
            ("", *text)
        };
        let header = header(*kind, name, content.len() as u64, target);
        archive.append(&header, content.as_bytes()).unwrap();
    }
    archive.finish().unwrap();
    path
}

fn gzipped(path: &Path) -> PathBuf {
    host::run("gzip", &[path], host::QUICK_TIMEOUT).unwrap();
    path.with_extension("tar.gz")
}

#[test]
fn an_archive_that_leads_out_is_refused_and_changes_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let (outside, marker) = (
        folder.path().to_str().unwrap(),
        folder.path().join("marker"),
    );
    fs::write(&marker, "untouched").unwrap();
    let (absolute, relative) = (marker.to_str().unwrap(), format!("../../../..{outside}"));
    let through_link = (EntryType::Regular, "out/marker", "changed");
    for members in [
        [(EntryType::Symlink, "out", outside), through_link],
        [(EntryType::Symlink, "out", &relative), through_link],
        [(EntryType::Link, "out/marker", absolute), through_link],
        [(EntryType::Regular, absolute, "changed"), INDEX],
        [
            (EntryType::Regular, &format!("{relative}/marker"), "changed"),
            INDEX,
        ],
    ] {
        let path = write_archive(folder.path(), &[&members[..], &[INDEX]].concat());
        let error = Archive::open(&path, "image.tar").unwrap_err().to_string();
        assert!(error.contains("leads out of it"), "{members:?}: {error}");
        assert_eq!(fs::read_to_string(&marker).unwrap(), "untouched");
    }
}

#[test]
fn no_link_is_unpacked_as_one() {
    let folder = tempfile::tempdir().unwrap();
    // Each link stays within the archive by its text, and together they would lead out.
    let members = [
        (EntryType::Symlink, "a/up", ".."),
        (EntryType::Symlink, "a/up/out", ".."),
        (EntryType::Regular, "a/up/out/marker", "changed"),
        (EntryType::Symlink, "blobs/same", "../index.json"),
        INDEX,
    ];
    let archive = Archive::open(&write_archive(folder.path(), &members), "image.tar").unwrap();
    let layout = archive.unpack().unwrap();
    assert!(!layout.with_file_name("marker").exists());
    assert!(!layout.join("a/up").is_symlink() && !layout.join("blobs/same").is_symlink());
    assert_eq!(fs::read_to_string(layout.join("blobs/same")).unwrap(), "{}");
    drop(archive);
    assert!(!layout.exists());
}

#[test]
fn a_compressed_archive_is_expanded() {
    let folder = tempfile::tempdir().unwrap();
    let path = write_archive(
        folder.path(),
        &[(EntryType::Regular, "./manifest.json", "[]")],
    );
    let plain = fs::read(&path).unwrap();
    let archive = Archive::open(&gzipped(&path), "image.tar.gz").unwrap();
    assert_eq!(archive.docker_manifest.as_deref(), Some(&b"[]"[..]));
    assert_eq!(fs::read(&archive.plain).unwrap()[..1024], plain[..1024]);
}

#[test]
fn a_member_past_the_limit_is_refused_by_its_header_alone() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("image.tar");
    fs::write(
        &path,
        header(EntryType::Regular, "layer.tar", 6 << 30, "").as_bytes(),
    )
    .unwrap();
    let error = Archive::open(&gzipped(&path), "image.tar.gz").unwrap_err();
    assert!(matches!(error, ProductImageError::TooLarge(_)), "{error}");
}
