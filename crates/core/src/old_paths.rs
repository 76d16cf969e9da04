//! Names that release 0.3.0 had, kept so that code written against it still compiles. An old name in a module that
//! still exists is a hidden re-export in that module, since no layer may import this one.

use crate::available::hinted_handoff::Hints;
use crate::available::tombstone_gc::{Copies, TombstoneGc};
use crate::cluster::ring::Wanted;
use crate::gossip::Gossip;
use crate::metadata::group::Group;
use crate::recovery::rebuild::Rebuild;
use crate::site::Site;

#[doc(hidden)]
#[deprecated = "use `client_registry`"]
pub mod presence {}

impl Group {
    #[doc(hidden)]
    #[deprecated = "use `advance`"]
    pub fn go_on(&mut self, site: &mut Site) {
        self.advance(site);
    }
}

impl Hints {
    #[doc(hidden)]
    #[deprecated = "use `advance`"]
    pub fn go_on(&mut self, site: &mut Site) {
        self.advance(site);
    }
}

impl Rebuild {
    #[doc(hidden)]
    #[deprecated = "use `advance`"]
    pub fn go_on(&mut self, merging: usize, site: &mut Site) {
        self.advance(merging, site);
    }
}

impl TombstoneGc {
    #[doc(hidden)]
    #[deprecated = "use `advance`"]
    pub fn go_on(&mut self, copies: &mut impl Copies, site: &mut Site) {
        self.advance(copies, site);
    }
}

impl Gossip {
    #[doc(hidden)]
    #[deprecated = "use `timeout_factor`"]
    #[must_use]
    pub fn patience(&self) -> f64 {
        self.timeout_factor()
    }
}

impl Wanted {
    #[doc(hidden)]
    #[deprecated = "use `is_valid`"]
    #[must_use]
    pub fn is_sound(&self) -> bool {
        self.is_valid()
    }
}

impl Site {
    #[doc(hidden)]
    #[deprecated = "use `is_clock_healthy`"]
    #[must_use]
    pub fn is_clock_sound(&self) -> bool {
        self.is_clock_healthy()
    }
}
