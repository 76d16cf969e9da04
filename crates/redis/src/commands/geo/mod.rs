//! The geo commands. A place is a member of a sorted set, whose score encodes its coordinates.

mod coordinates;
mod search;

use bytes::Bytes;
use torc_txn::Kind::SortedSet;

use crate::collection::Collection;
use crate::commands::collections::sorted_sets::zadd;
use crate::execution::flags::{GROWS, READ, WRITE};
use crate::execution::spec::{ONE, Spec, TWO, spec};
use crate::execution::tx::Tx;
use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

use coordinates::Coordinates;
use search::{Form, search};

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("geoadd", -5, WRITE | GROWS, ONE, "geo", geoadd, "Adds places: NX XX CH"),
    spec!("geodist", -4, READ, ONE, "geo", geodist, "The distance between two places"),
    spec!("geohash", -2, READ, ONE, "geo", each, "The geohashes of places", |at| at.map_or(Reply::Nil, geohash)),
    spec!("geopos", -2, READ, ONE, "geo", each, "The coordinates of places", |at| at.map_or(Reply::NilArray, position)),
    spec!("geosearch", -7, READ, ONE, "geo", search, "The places in a circle or a rectangle", Form::Search),
    spec!("geosearchstore", -8, WRITE | GROWS, TWO, "geo", search, "Stores what GEOSEARCH finds", Form::Store),
    spec!("georadius", -6, WRITE, ONE, "geo", search, "GEOSEARCH around a position, with STORE", Form::Position),
    spec!("georadius_ro", -6, READ, ONE, "geo", search, "GEOSEARCH around a position", Form::Position),
    spec!("georadiusbymember", -5, WRITE, ONE, "geo", search, "GEOSEARCH around a member, with STORE", Form::Member),
    spec!("georadiusbymember_ro", -5, READ, ONE, "geo", search, "GEOSEARCH around a member", Form::Member),
];

async fn geoadd(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let is_option = |word: &&Bytes| ["nx", "xx", "ch"].iter().any(|name| word.is(name));
    let (front, points) = words.split_at(2 + words[2..].iter().take_while(is_option).count());
    let has = |name| front[2..].iter().any(|word| word.is(name));
    let ((points @ [_, ..], []), false) = (points.as_chunks(), has("nx") && has("xx")) else {
        return Err(Error::SYNTAX);
    };
    let mut scored = front.to_vec();
    for [longitude, latitude, member] in points {
        tx.work(1).await;
        scored.extend([
            Coordinates::parse(longitude, latitude)?.score().to_string().into(),
            member.clone(),
        ]);
    }
    zadd(tx, &scored, 0).await
}

async fn coordinates_of(set: &mut Collection<'_>, member: &[u8]) -> Result<Option<Coordinates>> {
    Ok(set.find(member).await?.score().map(Coordinates::of_score))
}

async fn each(tx: &Tx, words: &[Bytes], show: fn(Option<Coordinates>) -> Reply) -> Result<Reply> {
    let mut set = Collection::open(tx, &words[1], SortedSet).await?;
    let mut replies = Vec::new();
    for member in &words[2..] {
        tx.hold(size_of::<[Reply; 2]>())?;
        replies.push(show(coordinates_of(&mut set, member).await?));
    }
    Ok(Reply::Array(replies))
}

async fn geodist(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let unit = match &words[4..] {
        [] => 1.0,
        [unit] => metres_of(unit)?,
        _ => return Err(Error::SYNTAX),
    };
    let mut set = Collection::open(tx, &words[1], SortedSet).await?;
    let ends = coordinates_of(&mut set, &words[2])
        .await?
        .zip(coordinates_of(&mut set, &words[3]).await?);
    Ok(ends.map_or(Reply::Nil, |(from, to)| distance(from.metres_to(to) / unit)))
}

fn metres_of(unit: &[u8]) -> Result<f64> {
    let known = [("m", 1.0), ("km", 1000.0), ("ft", 0.3048), ("mi", 1609.34)];
    let metres = known.iter().find(|(name, _)| unit.is(name)).map(|(_, metres)| *metres);
    metres.ok_or(Error::fixed("ERR unsupported unit provided. please use M, KM, FT, MI"))
}

fn distance(units: f64) -> Reply {
    Reply::bulk(format!("{units:.4}"))
}

fn position(point: Coordinates) -> Reply {
    Reply::Array(vec![Reply::Double(point.longitude), Reply::Double(point.latitude)])
}

fn geohash(point: Coordinates) -> Reply {
    Reply::bulk(point.geohash())
}
