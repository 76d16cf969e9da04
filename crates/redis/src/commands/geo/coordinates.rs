//! Points on a sphere. The score of a point interleaves 26 bits of its latitude with 26 of its longitude, as in Redis,
//! so each cell of a grid is one range of scores.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::protocol::error::{Error, Result};
use crate::protocol::word::Word;

const BITS: u32 = 26;
const STEPS: f64 = (1 << BITS) as f64;
const LONGITUDE_MAX: f64 = 180.0;
/// Where the square map of EPSG:900913 ends.
const LATITUDE_MAX: f64 = 85.051_128_78;
/// Redis's radius of the earth, in metres.
const RADIUS: f64 = 6_372_797.560_856;
/// A search reads at most this many cells in each direction.
const CELLS_ACROSS: i64 = 4;

/// A point on the earth, in degrees.
#[derive(Clone, Copy, Default)]
pub(super) struct Coordinates {
    pub longitude: f64,
    pub latitude: f64,
}

/// The shape of a search around its centre, in metres.
#[derive(Clone, Copy)]
pub(super) enum Area {
    Circle { radius: f64 },
    Rectangle { width: f64, height: f64 },
}

impl Coordinates {
    pub(super) fn parse(longitude: &[u8], latitude: &[u8]) -> Result<Self> {
        let longitude = longitude.float()?;
        let latitude = latitude.float()?;
        if longitude.abs() > LONGITUDE_MAX || latitude.abs() > LATITUDE_MAX {
            return Err(Error::new(format!(
                "ERR invalid longitude,latitude pair {longitude:.6},{latitude:.6}"
            )));
        }
        Ok(Self { longitude, latitude })
    }

    /// The centre of a score's cell.
    pub(super) fn of_score(score: f64) -> Self {
        let centre = |shift: u32, max: f64| {
            let step = (0..32).fold(0, |step, bit| step | (score as u64 >> (2 * bit + shift) & 1) << bit) as f64;
            let edge = |step: f64| -max + step / STEPS * (2.0 * max);
            ((edge(step) + edge(step + 1.0)) / 2.0).clamp(-max, max)
        };
        Self {
            longitude: centre(1, LONGITUDE_MAX),
            latitude: centre(0, LATITUDE_MAX),
        }
    }

    pub(super) fn score(self) -> u64 {
        interleaved(
            step_of(self.longitude, LONGITUDE_MAX),
            step_of(self.latitude, LATITUDE_MAX),
        )
    }

    /// The standard geohash, whose latitudes reach the poles. Its eleventh letter is always `0`, since 52 bits fill
    /// only ten.
    pub(super) fn geohash(self) -> Vec<u8> {
        const LETTERS: &[u8] = b"0123456789bcdefghjkmnpqrstuvwxyz";
        let bits = interleaved(step_of(self.longitude, LONGITUDE_MAX), step_of(self.latitude, 90.0));
        let letters = (1..=10).map(|point| LETTERS[(bits >> (2 * BITS - 5 * point)) as usize % 32]);
        letters.chain(*b"0").collect()
    }

    /// The distance to another point, by the haversine formula.
    pub(super) fn metres_to(self, other: Self) -> f64 {
        let from = self.latitude.to_radians();
        let to = other.latitude.to_radians();
        let east = ((other.longitude.to_radians() - self.longitude.to_radians()) / 2.0).sin();
        if east == 0.0 {
            return RADIUS * (to - from).abs();
        }
        let north = ((to - from) / 2.0).sin();
        2.0 * RADIUS
            * (north * north + from.cos() * to.cos() * east * east)
                .sqrt()
                .min(1.0)
                .asin()
    }
}

impl Area {
    /// The distance of a point from the centre in metres, if it lies inside the area.
    pub(super) fn distance(self, centre: Coordinates, point: Coordinates) -> Option<f64> {
        let metres = centre.metres_to(point);
        let corner = Coordinates {
            longitude: centre.longitude,
            ..point
        };
        let is_inside = match self {
            Self::Circle { radius } => metres <= radius,
            Self::Rectangle { width, height } => {
                corner.metres_to(centre) <= height / 2.0 && corner.metres_to(point) <= width / 2.0
            }
        };
        is_inside.then_some(metres)
    }

    /// The ranges of scores of a few grid cells that together cover the area.
    pub(super) fn scores(self, centre: Coordinates) -> Vec<Range<u64>> {
        let (east, north) = match self {
            Self::Circle { radius } => (radius / RADIUS, radius / RADIUS),
            Self::Rectangle { width, height } => (width / 2.0 / RADIUS, height / 2.0 / RADIUS),
        };
        // Meridians are closest at the latitude that is nearest to a pole.
        let farthest = (centre.latitude.abs() + north.to_degrees())
            .min(LATITUDE_MAX)
            .to_radians();
        let half = (east.min(std::f64::consts::PI) / 2.0).sin() / farthest.cos();
        let east = 2.0 * half.min(1.0).asin().to_degrees();
        let north = north.to_degrees().min(180.0);
        let steps = |middle: f64, reach: f64, max| [step_of(middle - reach, max) - 1, step_of(middle + reach, max) + 1];
        let columns = steps(centre.longitude, east, LONGITUDE_MAX);
        let rows = steps(centre.latitude, north, LATITUDE_MAX).map(|row| row.clamp(0, (1 << BITS) - 1));
        let is_few = |shift: &u32| {
            [columns, rows]
                .iter()
                .all(|[low, high]| (high >> shift) - (low >> shift) < CELLS_ACROSS)
        };
        let shift = (0..BITS).find(is_few).unwrap_or(BITS);
        let mut cells = BTreeSet::new();
        for column in columns[0] >> shift..=columns[1] >> shift {
            let column = column.rem_euclid(1 << (BITS - shift));
            cells.extend((rows[0] >> shift..=rows[1] >> shift).map(|row| interleaved(column, row)));
        }
        let cells = cells
            .into_iter()
            .map(|cell| cell << (2 * shift)..(cell + 1) << (2 * shift));
        // A point at the very edge of the map has a score above all cells, so that range is always searched too.
        cells
            .chain(std::iter::once(1 << (2 * BITS)..1 << (2 * BITS + 2)))
            .collect()
    }
}

fn step_of(degrees: f64, max: f64) -> i64 {
    ((degrees + max) / (2.0 * max) * STEPS).floor() as i64
}

fn interleaved(column: i64, row: i64) -> u64 {
    (0..=BITS).fold(0, |bits, bit| {
        bits | ((column >> bit & 1) << 1 | row >> bit & 1) << (2 * bit)
    }) as u64
}
