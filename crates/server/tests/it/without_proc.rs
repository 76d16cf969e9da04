//! A system that has neither /proc nor /sys, and lets a process open 256 files until it asks for more, as macOS does.

use crate::setup::on_own_machine;

/// `$start` names the program. The nodes are `torc serve`, and end with the script's namespaces.
const SCRIPT: &str = r#"
set -eu
ip link set lo up
mount -t tmpfs none /proc
mount -t tmpfs none /sys
ulimit -Sn 256
cd "$dir"
mkdir bin
ln -s "$1" bin/torc
PATH=$PWD/bin:$PATH
touch printed
$start dev --dir cluster --nodes 1 --scale 1..2 > printed &
until grep -qx ready printed; do kill -0 $!; sleep 0.1; done
export TORC_ADDR=127.0.0.1:7012
torc put default cart bread
torc get default cart
torc cluster status
kill $!
wait $!
"#;

#[test]
#[ignore = "needs root: cargo xtask ci tests"]
fn torc_dev_serves_whether_it_is_started_by_name_or_by_path() {
    for start in ["torc", "bin/torc"] {
        let folder = tempfile::tempdir().expect("a folder");
        let dir = folder.path().display();
        let Some(told) = on_own_machine(&format!("start={start} dir='{dir}'{SCRIPT}")) else {
            return;
        };
        assert!(told.contains("bread"), "{told}");
    }
}
