//! The names that the source of C++ has for its symbols.

use cpp_demangle::{DemangleOptions, Symbol};

use super::Function;

impl Function {
    /// For a function of C++, its name with its namespaces and without its parameters, such as `wsrep::transaction::commit`.
    pub fn source_name(&self) -> Option<String> {
        // A suffix such as `.cold` names a part of a function, which is not entered as the function is.
        if !self.name.starts_with("_Z") || self.name.contains('.') {
            return None;
        }
        let options = DemangleOptions::new().no_params().no_return_type();
        Symbol::new(self.name.as_bytes())
            .ok()?
            .demangle(&options)
            .ok()
    }

    /// Whether that is `name`. Most functions are ruled out without demangling them.
    pub(super) fn has_source_name(&self, name: &str) -> bool {
        let mut words = name.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
        let first = words.find(|word| !["std", "operator"].contains(word));
        self.name.contains(first.unwrap_or_default()) && self.source_name().as_deref() == Some(name)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use super::{
        super::{SymbolError, SymbolOrigin, Symbols},
        *,
    };

    #[test]
    fn a_function_of_cpp_is_found_by_its_name_in_the_source() {
        let names = [
            "_Z6commitP3THDb",
            "_Z6commitP3THDb.cold",
            "_ZN2db3Log4syncEb",
            "_ZN2db3Log4syncEv",
        ];
        let functions = names.into_iter().zip(1..).map(|(name, address)| Function {
            name: name.to_owned(),
            address,
            size_bytes: 1,
            file_offset: address,
            entry: Default::default(),
            origin: SymbolOrigin::Dynsym,
            file: None,
        });
        let symbols = Symbols {
            functions: functions.collect(),
            unproven: HashMap::new(),
            problems: Vec::new(),
            build_id: None,
            go_release: None,
        };
        assert_eq!(symbols.find("commit").unwrap().address, 1);
        assert_eq!(symbols.find("db::Log::sync@0x4").unwrap().address, 4);
        assert!(matches!(
            symbols.find("db::Log::sync"),
            Err(SymbolError::Ambiguous { .. })
        ));
        assert!(matches!(
            symbols.find("sync"),
            Err(SymbolError::NotFound { .. })
        ));
        assert_eq!(
            symbols
                .matching(&regex::Regex::new("Log::s").unwrap())
                .count(),
            2
        );
    }
}
