//! Reads the modules of a crate into a [`Tree`].

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Context;
use syn::{Attribute, ImplItem, Item, ItemImpl, ItemMod, TraitItem, Type, UseTree, Visibility};

use super::signature::{self, text};
use super::tree::{Definition, Implementation, Import, Tree};

/// Reads the items of a module's file. The files of its child modules are in `folder`.
pub fn read_file(tree: &mut Tree, module: &str, file: &Path, folder: &Path) -> anyhow::Result<()> {
    let code = std::fs::read_to_string(file).with_context(|| file.display().to_string())?;
    let parsed = syn::parse_file(&code).with_context(|| file.display().to_string())?;
    read_items(tree, module, &parsed.items, folder)
}

fn read_items(tree: &mut Tree, module: &str, items: &[Item], folder: &Path) -> anyhow::Result<()> {
    for item in items {
        match item {
            Item::Mod(child) if !is_for_tests(&child.attrs) => read_module(tree, module, child, folder)?,
            Item::Use(import) => {
                let is_public = is_exported(&import.vis, &import.attrs);
                read_use(&import.tree, "", is_public, &mut tree.module(module).imports);
            }
            Item::Impl(block) if !is_for_tests(&block.attrs) => {
                tree.implementations.push(implementation(module, block))
            }
            Item::Macro(call) if call.ident.is_none() => {
                tree.module(module)
                    .macro_calls
                    .push((text(&call.mac.path), call.mac.tokens.clone()));
            }
            Item::Macro(rules) => tree
                .macros
                .entry(text(&rules.ident))
                .or_default()
                .push_str(&text(&rules.mac.tokens)),
            other => tree.module(module).definitions.extend(definition(other)),
        }
    }
    Ok(())
}

fn read_module(tree: &mut Tree, parent: &str, child: &ItemMod, folder: &Path) -> anyhow::Result<()> {
    let name = child.ident.to_string();
    let path = format!("{parent}::{name}");
    let folder = folder.join(&name);
    tree.module(&path).is_public = is_exported(&child.vis, &child.attrs);
    tree.module(parent).children.push(name);
    match &child.content {
        Some((_, items)) => read_items(tree, &path, items, &folder),
        None if folder.join("mod.rs").exists() => read_file(tree, &path, &folder.join("mod.rs"), &folder),
        None => read_file(tree, &path, &folder.with_extension("rs"), &folder),
    }
}

fn read_use(branch: &UseTree, prefix: &str, is_public: bool, imports: &mut Vec<Import>) {
    let (name, last) = match branch {
        UseTree::Path(step) => return read_use(&step.tree, &format!("{prefix}{}::", step.ident), is_public, imports),
        UseTree::Group(group) => {
            return group
                .items
                .iter()
                .for_each(|it| read_use(it, prefix, is_public, imports));
        }
        UseTree::Name(it) if it.ident == "self" => (prefix.rsplit("::").nth(1).unwrap_or("").into(), "self".into()),
        UseTree::Name(it) => (text(&it.ident), text(&it.ident)),
        UseTree::Rename(it) => (text(&it.rename), text(&it.ident)),
        UseTree::Glob(_) => ("*".into(), "self".into()),
    };
    let path = format!("{prefix}{last}");
    imports.push(Import { name, path, is_public });
}

fn definition(item: &Item) -> Option<Definition> {
    let (name, visibility, attributes, signature) = match item {
        Item::Const(it) => (&it.ident, &it.vis, &it.attrs, signature::of_constant(&it.ty)),
        Item::Static(it) => (&it.ident, &it.vis, &it.attrs, signature::of_constant(&it.ty)),
        Item::Fn(it) => (&it.sig.ident, &it.vis, &it.attrs, signature::of_function(&it.sig)),
        Item::Struct(it) => (&it.ident, &it.vis, &it.attrs, "struct".into()),
        Item::Enum(it) => (&it.ident, &it.vis, &it.attrs, "enum".into()),
        Item::Trait(it) => (&it.ident, &it.vis, &it.attrs, signature::of_trait(it)),
        Item::Type(it) => (&it.ident, &it.vis, &it.attrs, format!("type {}", text(&it.ty))),
        _ => return None,
    };
    let mut members = members_of(item);
    for attribute in attributes.iter().filter(|it| it.path().is_ident("derive")) {
        let traits = text(&attribute.meta.require_list().ok()?.tokens);
        members.extend(
            traits
                .split_terminator(',')
                .map(|name| (format!("+{name}"), "impl".into())),
        );
    }
    Some(Definition {
        name: name.to_string(),
        is_public: is_exported(visibility, attributes),
        signature,
        members,
        macro_words: BTreeSet::new(),
    })
}

fn members_of(item: &Item) -> Vec<(String, String)> {
    let mut members = Vec::new();
    match item {
        Item::Struct(it) => {
            for (index, field) in it.fields.iter().enumerate() {
                if is_exported(&field.vis, &field.attrs) {
                    let name = field.ident.as_ref().map_or(index.to_string(), text);
                    members.push((format!(".{name}"), text(&field.ty)));
                }
            }
        }
        Item::Enum(it) => {
            for variant in &it.variants {
                members.push((format!("::{}", variant.ident), signature::of_variant(&variant.fields)));
            }
        }
        Item::Trait(it) => members.extend(it.items.iter().filter_map(|member| match member {
            TraitItem::Fn(it) => Some((format!("::{}", it.sig.ident), signature::of_function(&it.sig))),
            TraitItem::Const(it) => Some((format!("::{}", it.ident), signature::of_constant(&it.ty))),
            TraitItem::Type(it) => Some((format!("::{}", it.ident), "type".into())),
            _ => None,
        })),
        _ => {}
    }
    members
}

fn implementation(module: &str, block: &ItemImpl) -> Implementation {
    let path_of = |path: &syn::Path| Vec::from_iter(path.segments.iter().map(|it| text(&it.ident))).join("::");
    let mut members = Vec::from_iter(block.items.iter().filter_map(|member| match member {
        ImplItem::Fn(it) if is_exported(&it.vis, &it.attrs) => {
            Some((format!("::{}", it.sig.ident), signature::of_function(&it.sig)))
        }
        ImplItem::Const(it) if is_exported(&it.vis, &it.attrs) => {
            Some((format!("::{}", it.ident), signature::of_constant(&it.ty)))
        }
        _ => None,
    }));
    let of_trait = block.trait_.as_ref().map(|(path, _)| path);
    members.extend(of_trait.map(|path| (format!("+{}", text(path).replace(' ', "")), "impl".into())));
    Implementation {
        module: module.into(),
        of_type: match &*block.self_ty {
            Type::Path(it) => path_of(&it.path),
            _ => String::new(),
        },
        of_trait: of_trait.map(path_of),
        members,
    }
}

fn is_exported(visibility: &Visibility, attributes: &[Attribute]) -> bool {
    matches!(visibility, Visibility::Public(_)) && !is_for_tests(attributes)
}

fn is_for_tests(attributes: &[Attribute]) -> bool {
    attributes
        .iter()
        .any(|it| it.path().is_ident("cfg") && text(&it.meta) == "cfg(test)")
}
