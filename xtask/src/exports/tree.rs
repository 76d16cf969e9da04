//! The modules of the packaged crates, and the paths by which another crate reaches their items.

use std::collections::{BTreeMap, BTreeSet};

use proc_macro2::{TokenStream, TokenTree};

use super::signature::is_in_word;

/// The signature of an item that a macro defines. Macros are not expanded.
pub const MADE_BY_MACRO: &str = "macro";
/// Ends the search for a name in modules that import one another with `*`.
const IMPORT_DEPTH_MAX: usize = 12;

#[derive(Default)]
pub struct Tree {
    /// By full path, such as `torc_core::base`.
    modules: BTreeMap<String, Module>,
    pub implementations: Vec<Implementation>,
    /// The rules of each macro, by its name.
    pub macros: BTreeMap<String, String>,
}

#[derive(Default)]
pub struct Module {
    pub is_public: bool,
    pub children: Vec<String>,
    pub definitions: Vec<Definition>,
    pub imports: Vec<Import>,
    /// The name of each macro that is called, and its arguments.
    pub macro_calls: Vec<(String, TokenStream)>,
}

pub struct Definition {
    pub name: String,
    pub is_public: bool,
    pub signature: String,
    /// Each `.field`, `::function`, `::Variant` and `+Trait`, with its signature.
    pub members: Vec<(String, String)>,
    /// The words in the macro and the call that define the item. Each may be a member.
    pub macro_words: BTreeSet<String>,
}

/// `use path as name`. A glob has the name `*`.
pub struct Import {
    pub name: String,
    pub path: String,
    pub is_public: bool,
}

/// An `impl` block.
pub struct Implementation {
    pub module: String,
    pub of_type: String,
    pub of_trait: Option<String>,
    pub members: Vec<(String, String)>,
}

/// What a path leads to.
enum Target {
    Module(String),
    /// A module, and an index into its definitions.
    Item(String, usize),
}

#[derive(Default)]
pub struct Exports {
    /// The signature of each exported path.
    pub signatures: BTreeMap<String, String>,
    /// [`Definition::macro_words`] by exported path.
    pub macro_words: BTreeMap<String, BTreeSet<String>>,
    /// Each name under which an item is exported, with the name of its definition.
    pub aliases: BTreeSet<(String, String)>,
}

impl Tree {
    pub fn module(&mut self, path: &str) -> &mut Module {
        self.modules.entry(path.into()).or_default()
    }

    pub fn exports(mut self) -> Exports {
        self.define_items_of_macros();
        self.attach_implementations();
        let mut exports = Exports::default();
        for root in self.modules.keys().filter(|path| !path.contains("::")) {
            self.export_contents(root, root, &mut exports);
        }
        exports
    }

    fn define_items_of_macros(&mut self) {
        for module in self.modules.values_mut() {
            for (name, arguments) in module.macro_calls.drain(..) {
                // Other macros implement traits or write tests.
                if let Some(rules) = self.macros.get(&name).filter(|rules| rules.contains("pub ")) {
                    module.definitions.extend(defined_by_macro(rules, arguments));
                }
            }
        }
    }

    fn attach_implementations(&mut self) {
        for block in std::mem::take(&mut self.implementations) {
            let of_trait = block.of_trait.and_then(|path| self.resolve(&block.module, &path, 0));
            if let Some(Target::Item(module, index)) = of_trait
                && !self.modules[&module].definitions[index].is_public
            {
                continue;
            }
            if let Some(Target::Item(module, index)) = self.resolve(&block.module, &block.of_type, 0) {
                self.module(&module).definitions[index].members.extend(block.members);
            }
        }
    }

    /// Follows a path that is written in `module`. `None` if it leads into an outside library.
    fn resolve(&self, module: &str, path: &str, depth: usize) -> Option<Target> {
        if depth > IMPORT_DEPTH_MAX {
            return None;
        }
        let Some((first, rest)) = path.split_once("::") else {
            return self.look_up(module, path, depth);
        };
        // A function may have the name of its module, and only the module can continue a path.
        let child = format!("{module}::{first}");
        if self.modules.contains_key(&child) {
            return self.resolve(&child, rest, depth);
        }
        match self.look_up(module, first, depth)? {
            Target::Module(next) => self.resolve(&next, rest, depth),
            Target::Item(..) => None,
        }
    }

    fn look_up(&self, path: &str, name: &str, depth: usize) -> Option<Target> {
        let module = &self.modules[path];
        if let Some(index) = module.definitions.iter().position(|it| it.name == name) {
            return Some(Target::Item(path.into(), index));
        }
        if let Some(import) = module.imports.iter().find(|it| it.name == name) {
            return self.resolve(path, &import.path, depth + 1);
        }
        let found = match name {
            "self" => path.into(),
            "super" => path.rsplit_once("::")?.0.into(),
            "crate" => path.split("::").next()?.into(),
            _ if self.modules.contains_key(name) => name.into(),
            _ => format!("{path}::{name}"),
        };
        if self.modules.contains_key(&found) {
            return Some(Target::Module(found));
        }
        let mut globs = module.imports.iter().filter(|it| it.name == "*");
        globs.find_map(|glob| self.resolve(path, &format!("{}::{name}", glob.path), depth + 1))
    }

    /// Exports the public contents of the module at `path` below `parent`.
    fn export_contents(&self, path: &str, parent: &str, exports: &mut Exports) {
        let module = &self.modules[path];
        for name in &module.children {
            let child = format!("{path}::{name}");
            if self.modules[&child].is_public {
                self.export(Some(Target::Module(child)), parent, name, exports);
            }
        }
        for (index, item) in module.definitions.iter().enumerate().filter(|(_, it)| it.is_public) {
            self.export(Some(Target::Item(path.into(), index)), parent, &item.name, exports);
        }
        for import in module.imports.iter().filter(|it| it.is_public) {
            match self.resolve(path, &import.path, 0) {
                Some(Target::Module(other)) if import.name == "*" => self.export_contents(&other, parent, exports),
                target => self.export(target, parent, &import.name, exports),
            }
        }
    }

    fn export(&self, target: Option<Target>, parent: &str, name: &str, exports: &mut Exports) {
        let path = format!("{parent}::{name}");
        let signature = match target {
            None => "use",
            Some(Target::Module(module)) => {
                self.export_contents(&module, &path, exports);
                "mod"
            }
            Some(Target::Item(module, index)) => {
                let item = &self.modules[&module].definitions[index];
                for (member, signature) in &item.members {
                    exports.signatures.insert(format!("{path}{member}"), signature.clone());
                }
                exports.macro_words.insert(path.clone(), item.macro_words.clone());
                exports.aliases.insert((name.into(), item.name.clone()));
                item.signature.as_str()
            }
        };
        exports.signatures.insert(path, signature.into());
    }
}

/// What a call of a macro seems to define: the types that its rules name, and each `Name { … }` and `NAME = …` among
/// its arguments.
fn defined_by_macro(rules: &str, arguments: TokenStream) -> Vec<Definition> {
    let code = format!("{rules} {arguments}");
    let words = Vec::from_iter(code.split(|it| !is_in_word(it)));
    let mut names = BTreeSet::new();
    for three in words.windows(3) {
        if let ["pub", "enum" | "struct", name] = *three {
            names.insert(name.to_owned());
        }
    }
    for pair in Vec::from_iter(arguments).windows(2) {
        let TokenTree::Ident(name) = &pair[0] else { continue };
        let name = name.to_string();
        let next = pair[1].to_string();
        if next.starts_with('{') || next == "=" && name == name.to_uppercase() {
            names.insert(name);
        }
    }
    names.retain(|name| name.starts_with(char::is_uppercase));
    let macro_words = BTreeSet::from_iter(words.into_iter().map(str::to_owned));
    let define = |name| Definition {
        name,
        is_public: true,
        signature: MADE_BY_MACRO.into(),
        members: Vec::new(),
        macro_words: macro_words.clone(),
    };
    names.into_iter().map(define).collect()
}
