//! The check sees each kind of break in a small crate, and lets compatible changes pass.

use super::{BTreeMap, Exports, Tree, compare, fs, parsing};

const RELEASED: &str = "
    mod inner {
        #[derive(Clone)]
        pub struct Node { pub id: u32 }
        pub enum State { Up, Down(u8) }
        pub trait Host { fn now(&self); fn name(&self) {} }
    }
    mod view { impl crate::inner::Node { pub fn eta(&self, bucket: u8) -> crate::State {} } }
    pub use inner::*;";

fn exports_of(code: &str) -> Exports {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("lib.rs");
    fs::write(&file, code).unwrap();
    let mut tree = Tree::default();
    parsing::read_file(&mut tree, "a", &file, folder.path()).unwrap();
    tree.exports()
}

fn problems(code: &str) -> String {
    compare(&exports_of(RELEASED).signatures, &BTreeMap::new(), &exports_of(code)).join("\n")
}

#[test]
fn an_item_that_goes_or_changes_is_named() {
    for (from, to, expected) in [
        ("pub fn eta", "pub(crate) fn eta", "a::Node::eta is gone"),
        ("mod view", "#[cfg(test)] mod view", "a::Node::eta is gone"),
        ("bucket: u8", "bucket: u16", "a::Node::eta was `fn(&Self,u8)->State`"),
        ("pub id", "id", "a::Node.id is gone"),
        ("Clone", "Debug", "a::Node+Clone is gone"),
        ("Down(u8)", "Down(u8, u8)", "a::State::Down was"),
        ("name(&self) {}", "name(&self);", "a::Host was"),
        ("inner::*", "inner::{Host, State}", "a::Node is gone"),
    ] {
        let found = problems(&RELEASED.replace(from, to));
        assert!(found.starts_with(expected), "{to}: {found}");
    }
}

#[test]
fn additions_and_renames_that_keep_the_old_name_pass() {
    let renamed = RELEASED.replace("State", "Liveness").replace("Up", "Alive, New");
    let kept = "pub use inner::Liveness as State; impl Liveness { pub const Up: Self = Self::Alive; }";
    assert_ne!(problems(&renamed), "");
    assert_eq!(problems(&(renamed + kept)), "");
}

#[test]
fn an_enum_that_a_macro_defines_must_keep_its_variants() {
    let by_macro = "macro_rules! states { ($name:ident $all:tt) => { pub enum $name $all } } states! { State { Up } }";
    let code = RELEASED.replace("pub enum State { Up, Down(u8) }", by_macro);
    assert_eq!(problems(&code), "a::State::Down is gone");
    let named_by_macro = code.replace("enum $name", "enum State").replace("State { Up }", "Up");
    assert_eq!(problems(&named_by_macro), "a::State::Down is gone");
}
