//! Names that release 0.3.0 had, kept so that code written against it still compiles. An old name in a module that
//! still exists is a hidden re-export in that module, since no layer may import this one.

#[doc(hidden)]
#[deprecated = "use `client_registry`"]
pub mod presence {}
