//! Each link leads to a file, and to a heading if it names one.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    process::Command,
};

use regex::Regex;

use super::{pages_in, written_pages};
use crate::support::{read, stdout, top};

/// The anchors of a page's headings, as GitHub and mdBook make them.
fn anchors(page: &Path) -> BTreeSet<String> {
    let text = read(page);
    let outside_of_code = text.split("```").step_by(2).flat_map(str::lines);
    let headings = outside_of_code.filter(|line| line.starts_with('#'));
    let anchor = |heading: &str| {
        let title = heading.trim_start_matches('#').trim().to_lowercase();
        let is_kept = |letter: &char| letter.is_alphanumeric() || " -_".contains(*letter);
        String::from_iter(title.chars().filter(is_kept)).replace(' ', "-")
    };
    headings.map(anchor).collect()
}

/// The pages that links reach from the README and the contents of the manual. Fails if a link is broken.
pub fn reachable_pages(top: &Path) -> BTreeSet<PathBuf> {
    let link = Regex::new(r"\]\(([^):#\s]*)(?:#([^)]*))?\)").unwrap();
    let mut unread = vec![top.join("README.md"), top.join("harness/manual/SUMMARY.md")];
    let (mut pages, mut broken) = (BTreeSet::new(), Vec::new());
    while let Some(page) = unread.pop() {
        let page = page.canonicalize().unwrap();
        if !pages.insert(page.clone()) {
            continue;
        }
        for found in link.captures_iter(&read(&page)) {
            let target = match &found[1] {
                "" => page.clone(),
                path => page.parent().unwrap().join(path),
            };
            let has_heading = |anchor: regex::Match| anchors(&target).contains(anchor.as_str());
            if !target.exists() || !found.get(2).is_none_or(has_heading) {
                broken.push(format!("{}: {}", page.display(), &found[0]));
            } else if target.extension().is_some_and(|ending| ending == "md") {
                unread.push(target);
            }
        }
    }
    assert!(broken.is_empty(), "broken links: {broken:#?}");
    pages
}

#[test]
fn all_links_work_and_all_findings_are_reached() {
    let reached = reachable_pages(&top());
    for page in pages_in(&top().join("results/findings")) {
        assert!(reached.contains(&page), "no link to {}", page.display());
    }
}

#[test]
fn the_contents_list_each_page_of_the_manual() {
    let manual = top().join("harness/manual");
    let contents = read(&manual.join("SUMMARY.md"));
    for page in [written_pages(), pages_in(&manual.join("reference"))].concat() {
        let path = page.strip_prefix(&manual).unwrap().display();
        let is_listed = contents.contains(&format!("]({path})"));
        assert!(is_listed || page.ends_with("SUMMARY.md"), "{path}");
    }
}

/// Help and messages begin such a path at `manual/`, which is the same in the repository and in the package.
#[test]
fn the_pages_that_the_program_and_its_comments_name_exist() {
    let mut grep = Command::new("grep");
    grep.args(["-rhoIE", r"\bmanual/[a-z/-]+\.md", "--exclude-dir=target"]);
    grep.args([
        "harness",
        "workloads",
        "nemesis",
        "checkers",
        "lab",
        ".ci",
        ".github",
    ]);
    let found = stdout(&grep.current_dir(top()).output().unwrap());
    assert!(found.contains("manual/faults.md"), "{found}");
    for path in found.lines() {
        assert!(top().join("harness").join(path).exists(), "{path}");
    }
}
