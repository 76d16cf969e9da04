//! The form of the table in which a crate lists its planted bugs.

/// A check that must fail with a planted bug, and pass without it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Hunter {
    /// The simulator's runs of one kind, named as by `torc-sim kinds`.
    Run(&'static str),
    /// A scenario of the simulator, named as `module::function`.
    Scenario(&'static str),
    /// The simulation of gossip alone. In a whole cluster, a wrong belief about a node only costs time.
    GossipSimulation,
    /// The fuzzer of causal contexts. Other simulated clients send back only what they were given.
    ContextFuzzer,
    /// A test of the bug's own crate, which plants the bug itself.
    UnitTest,
}

/// Defines the enum `Mutant` from rows of the form `Name: Hunter + Hunter,`, each with a doc comment. Every hunter of a
/// row must catch the bug. A heading such as `[GENERAL]` becomes a private array of the bugs below it.
#[doc(hidden)]
#[macro_export]
macro_rules! planted_bugs {
    ($([$section:ident] $($(#[$text:meta])+ $name:ident: $($hunter:ident $(($target:literal))? $(+)?)+,)+)+) => {
        /// One planted bug.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum Mutant {
            $($($(#[$text])+ $name,)+)+
        }

        impl Mutant {
            /// Every bug with its hunters.
            #[doc(hidden)]
            pub const ROWS: &[(Self, &[$crate::mutants::Hunter])] = &[
                $($((Self::$name, &[$($crate::mutants::Hunter::$hunter $(($target))?),+]),)+)+
            ];
        }

        $(
            #[allow(dead_code, reason = "a section need not be exported")]
            const $section: [Mutant; [$(Mutant::$name),+].len()] = [$(Mutant::$name),+];
        )+
    };
}
