//! Writes a page of Markdown.

pub(super) struct Page(String);

impl Page {
    pub fn new(title: &str) -> Self {
        Self(format!(
            "# {title}\n\n<!-- Written by `harness manual --markdown`. To change it, change the program. -->\n"
        ))
    }

    pub fn heading(&mut self, title: &str) {
        self.block(&format!("## {title}"));
    }

    /// An empty text makes no paragraph.
    pub fn paragraph(&mut self, text: &str) {
        if !text.is_empty() {
            self.block(&escaped(text));
        }
    }

    pub fn verbatim(&mut self, text: &str) {
        self.block(&format!("```text\n{}\n```", text.trim_end()));
    }

    /// A table without rows is left out.
    pub fn table<const COLUMNS: usize>(
        &mut self,
        head: [&str; COLUMNS],
        rows: impl IntoIterator<Item = [String; COLUMNS]>,
    ) {
        let line = |cells: &[&str]| format!("| {} |", cells.join(" | "));
        let mut lines = vec![line(&head), line(&["---"; COLUMNS])];
        let head_lines = lines.len();
        for row in rows {
            let cells = row.map(|text| escaped(&text).replace('|', "\\|"));
            lines.push(line(&cells.each_ref().map(String::as_str)));
        }
        if lines.len() > head_lines {
            self.block(&lines.join("\n"));
        }
    }

    pub fn into_text(self) -> String {
        self.0
    }

    fn block(&mut self, text: &str) {
        self.0 += &format!("\n{text}\n");
    }
}

pub(super) fn code(text: &str) -> String {
    format!("`{text}`")
}

/// A link to a heading of the same page.
pub(super) fn link(heading: &str) -> String {
    format!("[{heading}](#{})", heading.to_lowercase().replace(' ', "-"))
}

/// The text on one line. Outside of code, `<` would begin HTML, and `*` emphasis.
fn escaped(text: &str) -> String {
    let line = Vec::from_iter(text.split_whitespace()).join(" ");
    let parts = line.split('`').enumerate().map(|(index, part)| {
        let is_code = index % 2 == 1;
        match is_code {
            true => part.to_owned(),
            false => part.replace('<', "\\<").replace('*', "\\*"),
        }
    });
    Vec::from_iter(parts).join("`")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cell_stays_one_cell_of_text() {
        let mut page = Page(String::new());
        page.table(["a"], [["n1|n2 <b>\n*x* `<c>*`".to_owned()]]);
        let row = r"| n1\|n2 \<b> \*x\* `<c>*` |";
        assert_eq!(page.into_text(), format!("\n| a |\n| --- |\n{row}\n"));
    }
}
