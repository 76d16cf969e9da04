"""What `cargo install` has put into this folder works as the README says."""

import tour
from harness import HERE

tour.follow(HERE / "bin")
