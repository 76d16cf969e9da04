//! GEOSEARCH, and its older forms.

use bytes::Bytes;
use torc_txn::Kind::SortedSet;

use crate::collection::{Collection, Side, order_of, score_of};
use crate::commands::arguments::End;
use crate::commands::geo::coordinates::{Area, Coordinates};
use crate::commands::geo::{coordinates_of, distance, metres_of, position};
use crate::execution::tx::Tx;
use crate::protocol::error::{Error, Result};
use crate::protocol::number;
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

/// How a command names its key, its centre and its area.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Form {
    /// GEOSEARCH.
    Search,
    /// GEOSEARCHSTORE.
    Store,
    /// GEORADIUS, whose centre is a longitude and a latitude.
    Position,
    /// GEORADIUSBYMEMBER, whose centre is a member of the set.
    Member,
}

enum Centre<'a> {
    Position(Coordinates),
    Member(&'a Bytes),
}

#[derive(Default)]
struct Query<'a> {
    centre: Option<Centre<'a>>,
    area: Option<SearchArea>,
    /// The order of the matches: `Low` for the nearest first (ASC), `High` for the farthest first (DESC).
    first: Option<End>,
    count: Option<usize>,
    /// ANY: the search stops at the first `count` matches, and does not look for the nearest.
    is_any: bool,
    shows: Details,
    /// The key in which the matches are stored, instead of being returned.
    target: Option<&'a Bytes>,
    /// STOREDIST: the stored scores are distances, not encoded coordinates.
    stores_distance: bool,
}

#[derive(Clone, Copy)]
struct SearchArea {
    area: Area,
    /// The length of the unit in which the command has given the area, and wants its distances.
    unit_metres: f64,
}

/// What the reply says about each match beside its name: WITHDIST, WITHHASH and WITHCOORD.
#[derive(Clone, Copy, Default, PartialEq)]
struct Details {
    distance: bool,
    hash: bool,
    coordinates: bool,
}

struct Match {
    member: Bytes,
    score: f64,
    /// The distance from the centre, in the unit of the query.
    distance: f64,
}

pub(super) async fn search(tx: &Tx, words: &[Bytes], form: Form) -> Result<Reply> {
    let mut set = Collection::open(tx, &words[if form == Form::Store { 2 } else { 1 }], SortedSet).await?;
    let query = Query::parse(words, form)?;
    let missing = |what: &str| {
        Error::new(format!(
            "ERR exactly one of {what} can be specified for {}",
            words[0].shown()
        ))
    };
    let centre = query
        .centre
        .as_ref()
        .ok_or_else(|| missing("FROMMEMBER or FROMLONLAT"))?;
    let area = query.area.ok_or_else(|| missing("BYRADIUS and BYBOX"))?;
    let centre = match centre {
        Centre::Position(point) => *point,
        Centre::Member(_) if !set.exists() => Coordinates::default(),
        Centre::Member(member) => (coordinates_of(&mut set, member).await?)
            .ok_or(Error::fixed("ERR could not decode requested zset member"))?,
    };
    let count = query.count.unwrap_or(usize::MAX);
    let mut found = find(&mut set, centre, area, if query.is_any { count } else { usize::MAX }).await?;
    tx.work(found.len() / 8).await;
    match query
        .first
        .or((query.count.is_some() && !query.is_any).then_some(End::Low))
    {
        Some(End::Low) => found.sort_by(|a, b| a.distance.total_cmp(&b.distance)),
        Some(End::High) => found.sort_by(|a, b| b.distance.total_cmp(&a.distance)),
        None => {}
    }
    found.truncate(count);
    match query.target {
        Some(target) => store(tx, target, found, query.stores_distance).await,
        None => Ok(Reply::Array(
            found.into_iter().map(|found| found.reply(query.shows)).collect(),
        )),
    }
}

async fn find(set: &mut Collection<'_>, centre: Coordinates, within: SearchArea, count: usize) -> Result<Vec<Match>> {
    let SearchArea { area, unit_metres } = within;
    let mut found = Vec::new();
    for scores in area.scores(centre) {
        let [from, to] = [scores.start, scores.end].map(|score| Side::Before.of_order(order_of(score as f64)));
        for rank in set.between(&from, &to).await? {
            let entry = set.sequence.at(rank).await?;
            let score = score_of(entry.order);
            if let Some(metres) = area.distance(centre, Coordinates::of_score(score)) {
                set.tx.hold(size_of::<[Reply; 4]>())?;
                found.push(Match {
                    member: set.parts.hold(&entry.key).await?,
                    score,
                    distance: metres / unit_metres,
                });
            }
            if found.len() >= count {
                return Ok(found);
            }
        }
    }
    Ok(found)
}

async fn store(tx: &Tx, key: &Bytes, found: Vec<Match>, stores_distance: bool) -> Result<Reply> {
    tx.check_room()?;
    let mut target = Collection::replacing(tx, key, SortedSet);
    for Match {
        member,
        score,
        distance,
    } in found
    {
        target
            .put_score(&member, if stores_distance { distance } else { score })
            .await?;
    }
    target.save().await.map(Reply::unsigned)
}

impl Match {
    fn reply(self, shows: Details) -> Reply {
        if shows == Details::default() {
            return Reply::Bulk(self.member);
        }
        let more = [
            distance(self.distance),
            Reply::Integer(self.score as i64),
            position(Coordinates::of_score(self.score)),
        ];
        let more = more
            .into_iter()
            .zip([shows.distance, shows.hash, shows.coordinates])
            .filter_map(|(reply, is_shown)| is_shown.then_some(reply));
        Reply::Array([Reply::Bulk(self.member)].into_iter().chain(more).collect())
    }
}

impl<'a> Query<'a> {
    fn parse(words: &'a [Bytes], form: Form) -> Result<Self> {
        let mut query = Self::default();
        let mut rest = match form {
            Form::Search => &words[2..],
            Form::Store => {
                query.target = Some(&words[1]);
                &words[3..]
            }
            Form::Position => {
                query.centre = Some(Centre::Position(Coordinates::parse(&words[2], &words[3])?));
                query.area = Some(circle(&words[4], &words[5])?);
                &words[6..]
            }
            Form::Member => {
                query.centre = Some(Centre::Member(&words[2]));
                query.area = Some(circle(&words[3], &words[4])?);
                &words[5..]
            }
        };
        let may_name_target = matches!(form, Form::Position | Form::Member) && !words[0].contains(&b'_');
        while let Some(name) = rest.split_off_first() {
            let used = query.read_option(&name.shown().to_lowercase(), rest, form, may_name_target)?;
            rest = &rest[used..];
        }
        if query.target.is_some() && query.shows != Details::default() {
            let what = if form == Form::Store {
                "GEOSEARCHSTORE"
            } else {
                "STORE option in GEORADIUS"
            };
            return Err(Error::new(format!(
                "ERR {what} is not compatible with WITHDIST, WITHHASH and WITHCOORD options"
            )));
        }
        if query.is_any && query.count.is_none() {
            return Err(Error::fixed("ERR the ANY argument requires COUNT argument"));
        }
        Ok(query)
    }

    /// Reads one option, and returns how many of the words after its name belong to it.
    fn read_option(&mut self, name: &str, words: &'a [Bytes], form: Form, may_name_target: bool) -> Result<usize> {
        let needs_centre = self.centre.is_none();
        let needs_area = self.area.is_none();
        match (name, words) {
            ("withdist", _) => self.shows.distance = true,
            ("withhash", _) => self.shows.hash = true,
            ("withcoord", _) => self.shows.coordinates = true,
            ("any", _) => self.is_any = true,
            ("asc", _) => self.first = Some(End::Low),
            ("desc", _) => self.first = Some(End::High),
            ("storedist", _) if form == Form::Store => self.stores_distance = true,
            ("store" | "storedist", [key, ..]) if may_name_target => {
                self.target = Some(key);
                self.stores_distance = name == "storedist";
                return Ok(1);
            }
            ("count", [count, ..]) => {
                let count = usize::try_from(count.integer()?).ok().filter(|count| *count > 0);
                self.count = Some(count.ok_or(Error::fixed("ERR COUNT must be > 0"))?);
                return Ok(1);
            }
            ("frommember", [member, ..]) if needs_centre => {
                self.centre = Some(Centre::Member(member));
                return Ok(1);
            }
            ("fromlonlat", [longitude, latitude, ..]) if needs_centre => {
                self.centre = Some(Centre::Position(Coordinates::parse(longitude, latitude)?));
                return Ok(2);
            }
            ("byradius", [radius, unit, ..]) if needs_area => {
                self.area = Some(circle(radius, unit)?);
                return Ok(2);
            }
            ("bybox", [width, height, unit, ..]) if needs_area => {
                self.area = Some(rectangle(width, height, unit)?);
                return Ok(3);
            }
            _ => return Err(Error::SYNTAX),
        }
        Ok(0)
    }
}

fn length(word: &[u8], name: &str) -> Result<f64> {
    number::float(word).ok_or_else(|| Error::new(format!("ERR need numeric {name}")))
}

fn circle(radius: &[u8], unit: &[u8]) -> Result<SearchArea> {
    let radius = length(radius, "radius")?;
    if radius < 0.0 {
        return Err(Error::fixed("ERR radius cannot be negative"));
    }
    let unit_metres = metres_of(unit)?;
    let area = Area::Circle {
        radius: radius * unit_metres,
    };
    Ok(SearchArea { area, unit_metres })
}

fn rectangle(width: &[u8], height: &[u8], unit: &[u8]) -> Result<SearchArea> {
    let width = length(width, "width")?;
    let height = length(height, "height")?;
    if width < 0.0 || height < 0.0 {
        return Err(Error::fixed("ERR height or width cannot be negative"));
    }
    let unit_metres = metres_of(unit)?;
    let area = Area::Rectangle {
        width: width * unit_metres,
        height: height * unit_metres,
    };
    Ok(SearchArea { area, unit_metres })
}
