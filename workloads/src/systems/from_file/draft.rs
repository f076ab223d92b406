//! The files that `harness system new` writes.

use super::{Definition, definition::check_name};

const FORM: &str = include_str!("new/system.yaml");
const CLIENT: &str = include_str!("new/client.py");

/// Paths and texts of a system with this name, the YAML file first: a copy of `model`, or a form to fill in.
pub fn draft(name: &str, model: Option<&Definition>) -> Result<Vec<(String, String)>, String> {
    check_name(name).map_err(|why| format!("name: {name:?} {why}"))?;
    let Some(model) = model else {
        let form = FORM.replace("NAME", name);
        return Ok(vec![
            (format!("{name}.yaml"), form),
            (format!("{name}/client.py"), CLIENT.to_owned()),
        ]);
    };
    let lines = model.document.text().lines().map(|line| match line {
        _ if line.starts_with("name:") => format!("name: {name}\n"),
        _ if line.starts_with("# yaml-language-server:") => {
            format!("# yaml-language-server: $schema={name}/system.json\n")
        }
        _ => format!("{line}\n"),
    });
    let files = model
        .files
        .iter()
        .map(|(file, text)| (format!("{name}/{file}"), text.clone()));
    Ok([(format!("{name}.yaml"), lines.collect())]
        .into_iter()
        .chain(files)
        .collect())
}
