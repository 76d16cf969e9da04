//! How libraries of functions are stored: one record for each library, and one for each function.
//!
//! ```text
//! l library    text, and for each function: name, flags, 0 or (1, description)
//! f function   flags, library        the name is in lower case
//! ```

use bytes::Bytes;
use torc_txn::Walk;
use torc_txn::codec::{Reader, put_bytes};
use torc_txn::names::{Name, end_of, lasting};

use crate::commands::scripts::run::examine;
use crate::commands::scripts::shebang::{split_shebang, value_of};
use crate::execution::tx::Tx;
use crate::interpreter::{Flags, Function, Goal, check_name};
use crate::limits::LIBRARIES_BYTES_MAX;
use crate::protocol::error::{Error, Result};
use crate::protocol::word::Word;

pub(crate) const LIBRARIES: u8 = b'l';
const FUNCTIONS: u8 = b'f';
/// The bytes that a function counts for in FUNCTION LIST, beside its name and description.
const LISTED_BYTES: usize = 512;

pub(crate) struct Library {
    pub name: Bytes,
    pub text: Bytes,
    pub functions: Vec<Function>,
}

impl Library {
    /// Runs a library's source text to learn its functions.
    pub(crate) async fn of(tx: &Tx, text: &Bytes) -> Result<Self> {
        let (Some(shebang), lua) = split_shebang(text)? else {
            return Err(Error::fixed("ERR Missing library metadata"));
        };
        let mut name = None;
        for option in shebang.options {
            let invalid = || Error::new(format!("ERR Invalid metadata value given: {}", option.shown()));
            if name.replace(value_of(option, "name").ok_or_else(invalid)?).is_some() {
                return Err(Error::fixed(
                    "ERR Invalid metadata value, name argument was given multiple times",
                ));
            }
        }
        let name = name.ok_or(Error::fixed("ERR Library name was not given"))?;
        check_name(name).map_err(|why| Error::new(format!("ERR {why}")))?;
        if !shebang.engine.is("lua") {
            return Err(Error::new(format!("ERR Engine '{}' not found", shebang.engine.shown())));
        }
        let functions = examine(tx, Goal::Register, lua).await?;
        if functions.is_empty() {
            return Err(Error::fixed("ERR No functions registered"));
        }
        Self {
            name: text.slice_ref(name),
            text: text.clone(),
            functions,
        }
        .held(tx)
        .await
    }

    pub(crate) async fn all(tx: &Tx) -> Result<Vec<Self>> {
        let prefix = lasting(LIBRARIES, b"");
        let mut walk = Walk::under(&prefix, 16);
        let mut all = Vec::new();
        while let Some((name, record)) = walk.next(tx).await {
            all.push(
                Self::decode(name.slice(prefix.len()..), &record)
                    .ok_or(Error::DAMAGED)?
                    .held(tx)
                    .await?,
            );
        }
        Ok(all)
    }

    /// Call this after storing libraries. Fails the command if the bucket's libraries together exceed their size limit.
    pub(crate) async fn check_total(tx: &Tx) -> Result<()> {
        let bytes: usize = Self::all(tx).await?.iter().map(Self::weight).sum();
        if bytes <= LIBRARIES_BYTES_MAX {
            return Ok(());
        }
        Err(Error::new(format!(
            "TOOLARGE the libraries of this bucket would have {bytes} bytes, and may have {LIBRARIES_BYTES_MAX}; each \
             function counts {LISTED_BYTES} and its name. Make room with FUNCTION DELETE"
        )))
    }

    /// The first library whose name is above this one.
    pub(crate) async fn after(tx: &Tx, name: &[u8]) -> Result<Option<Self>> {
        let prefix = lasting(LIBRARIES, b"");
        let mut walk = Walk::new(lasting(LIBRARIES, &[name, &[0]].concat()), end_of(&prefix), 1);
        let Some((name, record)) = walk.next(tx).await else {
            return Ok(None);
        };
        Self::decode(name.slice(prefix.len()..), &record)
            .map(Some)
            .ok_or(Error::DAMAGED)
    }

    /// The flags of a function, and the text of its library.
    pub(crate) async fn find_function(tx: &Tx, name: &[u8]) -> Option<(Flags, Bytes)> {
        check_name(name).ok()?;
        let record = tx.get(&function_name(name)).await?;
        let (flags, library) = record.split_first()?;
        Some((Flags(*flags), Self::text_of(tx, library).await?))
    }

    pub(crate) async fn text_of(tx: &Tx, name: &[u8]) -> Option<Bytes> {
        Reader::new(&Self::record(tx, name).await?).bytes()
    }

    /// Writes the library. The caller has checked that none of this name exists.
    pub(crate) async fn store(&self, tx: &Tx) -> Result<()> {
        let mut record = Vec::new();
        put_bytes(&mut record, &self.text);
        for Function {
            name,
            description,
            flags,
        } in &self.functions
        {
            if tx.get(&function_name(name)).await.is_some() {
                return Err(Error::new(format!("ERR Function {} already exists", name.shown())));
            }
            tx.put(function_name(name), [&[flags.0], &self.name[..]].concat().into());
            put_bytes(&mut record, name);
            record.extend([flags.0, description.is_some().into()]);
            description
                .iter()
                .for_each(|description| put_bytes(&mut record, description));
        }
        tx.put(lasting(LIBRARIES, &self.name), record.into());
        Ok(())
    }

    /// Deletes a library with its functions. Returns false if there was none of this name.
    pub(crate) async fn delete(tx: &Tx, name: &Bytes) -> Result<bool> {
        let Some(record) = Self::record(tx, name).await else {
            return Ok(false);
        };
        for function in Self::decode(name.clone(), &record).ok_or(Error::DAMAGED)?.functions {
            tx.delete(function_name(&function.name));
            tx.work(1).await;
        }
        tx.delete(lasting(LIBRARIES, name));
        Ok(true)
    }

    pub(crate) async fn delete_all(tx: &Tx) {
        for space in [LIBRARIES, FUNCTIONS] {
            let mut walk = Walk::under(lasting(space, b""), 16);
            while let Some((name, _)) = walk.next(tx).await {
                tx.delete(name);
            }
        }
    }

    pub(crate) async fn record(tx: &Tx, name: &[u8]) -> Option<Bytes> {
        check_name(name).ok()?;
        tx.get(&lasting(LIBRARIES, name)).await
    }

    /// Counts the library against the command's memory.
    async fn held(self, tx: &Tx) -> Result<Self> {
        tx.hold(self.weight())?;
        tx.work(self.functions.len()).await;
        Ok(self)
    }

    fn weight(&self) -> usize {
        let listed = |function: &Function| {
            LISTED_BYTES + function.name.len() + function.description.as_ref().map_or(0, Bytes::len)
        };
        self.text.len() + self.functions.iter().map(listed).sum::<usize>()
    }

    fn decode(name: Bytes, record: &Bytes) -> Option<Self> {
        let mut reader = Reader::new(record);
        let text = reader.bytes()?;
        let mut functions = Vec::new();
        while !reader.is_empty() {
            let name = reader.bytes().filter(|name| check_name(name).is_ok())?;
            let flags = Flags(reader.byte()?);
            let description = if reader.byte()? == 1 {
                Some(reader.bytes()?)
            } else {
                None
            };
            functions.push(Function {
                name,
                description,
                flags,
            });
        }
        Some(Self { name, text, functions })
    }
}

fn function_name(name: &[u8]) -> Name {
    lasting(FUNCTIONS, &name.to_ascii_lowercase())
}
