//! Tests of grants, of the decision, and of changes to users.

use proptest::prelude::*;

use super::*;

fn grants(texts: &[&str]) -> Vec<Grant> {
    texts.iter().map(|text| text.parse().expect("a grant")).collect()
}

fn granted(texts: &[&str]) -> Rights {
    Rights::Granted(grants(texts).into())
}

pub(crate) fn key(number: u8) -> Key {
    Key {
        id: KeyId(number.into()),
        hash: KeyHash([number; 32]),
        created_ms: 5,
        secret: None,
    }
}

pub(crate) fn signing_key(number: u8) -> Key {
    let secret = Some(Secret::new([number; 3]));
    Key { secret, ..key(number) }
}

pub(crate) fn authority(number: u8) -> Authority {
    Authority {
        certificate: vec![number].into(),
        key: Secret::new([number, number]),
    }
}

pub(crate) fn create(name: &str, texts: &[&str], number: u8) -> Change {
    Change::CreateUser(name.into(), grants(texts), key(number))
}

fn with_shop() -> Access {
    let access = Access::new(1, authority(1), None);
    access.after(create("shop", &["write:carts"], 1)).expect("new")
}

#[test]
fn each_grant_meets_these_needs_and_no_others() {
    let needs = [
        ('k', Need::Key),
        ('r', Need::Read("carts")),
        ('w', Need::Write("carts")),
        ('b', Need::Manage("carts")),
        ('p', Need::Publish(b"carts")),
        ('s', Need::Subscribe(b"carts")),
        ('g', Need::Pattern(b"cart*")),
        ('m', Need::Monitor),
        ('a', Need::Admin),
        ('u', Need::Security),
    ];
    for (rights, expected) in [
        (Rights::Unauthenticated, ""),
        (Rights::Open, "krwbpsgmau"),
        (Rights::Anonymous, "krwbpsgma"),
        (granted(&[]), "k"),
        (granted(&["read:carts"]), "kr"),
        (granted(&["write:carts"]), "krw"),
        (granted(&["admin:car*"]), "krwb"),
        (granted(&["admin:cart", "admin:cartsx*", "channels:cart"]), "k"),
        (granted(&["channels:carts"]), "kps"),
        (granted(&["channels:cart*"]), "kpsg"),
        (granted(&["channels:carts*"]), "kps"),
        (granted(&["monitor"]), "km"),
        (granted(&["admin"]), "krwbpsgmau"),
    ] {
        let met = needs.iter().filter(|(_, need)| allows(&rights, *need).is_ok());
        assert_eq!(met.map(|need| need.0).collect::<String>(), expected, "{rights:?}");
        assert!(allows(&rights, Need::Nothing).is_ok());
    }
}

#[test]
fn a_pattern_must_stay_within_a_granted_prefix() {
    let rights = granted(&["channels:shop.*", "channels:a[b*", "channels:exact"]);
    let may = |pattern: &str| allows(&rights, Need::Pattern(pattern.as_bytes())).is_ok();
    for pattern in ["shop.*", "shop.?[ab]*", "shop.", "exact"] {
        assert!(may(pattern), "{pattern}");
    }
    for pattern in ["*", "shop*", "shop?x", "[s]hop.*", "\\shop.*", "exact*", "a[b]*"] {
        assert!(!may(pattern), "{pattern}");
    }
}

#[test]
fn every_user_hears_sentinel_and_none_speaks_for_it() {
    let channel = b"+switch-master";
    assert!(allows(&granted(&[]), Need::Subscribe(channel)).is_ok());
    assert_eq!(
        allows(&Rights::Unauthenticated, Need::Subscribe(channel)),
        Err(Denied::Unauthenticated)
    );
    for rights in [granted(&["admin"]), granted(&["channels:*"]), Rights::Anonymous] {
        assert_eq!(allows(&rights, Need::Publish(channel)), Err(Denied::SentinelChannel));
        assert!(allows(&rights, Need::Publish(b"+4930123456")).is_ok());
    }
}

#[test]
fn a_text_that_is_no_grant_is_told_why() {
    for (text, why) in [
        ("", BadGrant::Kind),
        ("read", BadGrant::Kind),
        ("monitor:x", BadGrant::Kind),
        ("read:", BadGrant::Bucket),
        ("read:Carts", BadGrant::Bucket),
        ("write:carts/user:*", BadGrant::Bucket),
        ("read:ddb.Orders/by-date", BadGrant::Bucket),
        (&format!("read:ddb.{}", "A".repeat(256)), BadGrant::Bucket),
        ("read:*a", BadGrant::Bucket),
        ("channels:a*b", BadGrant::Channel),
        ("channels:a\nb", BadGrant::Channel),
    ] {
        assert_eq!(text.parse::<Grant>(), Err(why), "{text}");
    }
}

proptest! {
    #[test]
    fn a_grant_is_written_as_it_was_read(text in "(read|write|admin|channels|monitor)(:[a-zA-Z.:* é]{0,4})?") {
        if let Ok(grant) = text.parse::<Grant>() {
            prop_assert_eq!(grant.to_string(), text);
        }
    }
}

#[test]
fn a_change_that_can_not_be_made_says_why() {
    let access = with_shop();
    let revoke = |text| Change::Grants {
        user: "shop".into(),
        add: Vec::new(),
        remove: grants(&[text]),
    };
    let many: Vec<String> = (0..=super::users::GRANTS_PER_USER_MAX)
        .map(|at| format!("read:b{at}"))
        .collect();
    let many: Vec<&str> = many.iter().map(String::as_str).collect();
    for (change, why) in [
        (create("shop", &[], 2), Refusal::UserExists),
        (create("default", &[], 2), Refusal::BadName),
        (create("..", &[], 2), Refusal::BadName),
        (create("ana", &[], 1), Refusal::KeyTaken),
        (create("ana", &many, 2), Refusal::TooManyGrants),
        (Change::DropUser("ana".into()), Refusal::NoSuchUser),
        (Change::RevokeKey("shop".into(), KeyId(2)), Refusal::NoSuchKey),
        (revoke("read:carts"), Refusal::NoSuchGrant),
        (Change::FinishRotation, Refusal::NotRotating),
    ] {
        assert_eq!(access.after(change), Err(why));
    }
    let add = |access: Access, number| access.after(Change::AddKey("shop".into(), key(number)));
    assert!((2..=4).try_fold(access.clone(), add).is_ok());
    assert_eq!((2..=5).try_fold(access, add), Err(Refusal::TooManyKeys));
}

#[test]
fn a_rotation_adds_an_authority_and_then_drops_the_first() {
    let both = with_shop().after(Change::AddAuthority(authority(2))).expect("begun");
    assert_eq!(both.authorities(), [authority(1), authority(2)]);
    assert_eq!(both.after(Change::AddAuthority(authority(3))), Err(Refusal::Rotating));
    let finished = both.after(Change::FinishRotation).expect("finished");
    assert_eq!(finished.authorities(), [authority(2)]);
}

#[test]
fn a_key_fits_its_user_and_the_name_default() {
    let keyring = Keyring::new(Some(&with_shop()), &[key(1).hash, key(9).hash]);
    let user = |name: Option<&str>, number| {
        let identity = keyring.authenticate(name.map(str::as_bytes), key(number).hash);
        identity.map(|identity| &*identity.user)
    };
    assert_eq!(
        [None, Some("shop"), Some("default")].map(|name| user(name, 1)),
        [Some("shop"); 3]
    );
    assert_eq!((user(Some("ana"), 1), user(None, 2)), (None, None));
    assert_eq!((user(None, 9), user(Some("shop"), 9)), (Some("default"), None));
}

#[test]
fn only_keys_that_keep_their_secret_and_passwords_can_sign() {
    let access = with_shop().after(Change::AddKey("shop".into(), signing_key(2)));
    let mut keyring = Keyring::new(Some(&access.expect("added")), &[key(9).hash]);
    keyring.let_sign(key(9).hash, Secret::new([9]));
    let signers = |id: &str| {
        let found = keyring.signers(id).iter();
        Vec::from_iter(found.map(|(secret, who)| (secret.expose()[0], &*who.user)))
    };
    assert_eq!(signers("0000000000000001"), []);
    assert_eq!(signers("0000000000000002"), [(2, "shop")]);
    assert_eq!(signers("default"), [(9, "default")]);
}

#[test]
fn a_listing_shows_the_tables_that_a_grant_names() {
    let longest = format!("write:ddb.{}", "A".repeat(255));
    assert!(granted(&[&longest]).may_see(&longest["write:".len()..]));
    let some = granted(&[
        "read:ddb.Orders",
        "admin:ddb.shop.*",
        "write:carts",
        "read:dd",
        "channels:*",
    ]);
    assert_eq!(some.visible_tables(), Some(vec![("Orders", false), ("shop.", true)]));
    for all in ["read:*", "read:dd*", "read:ddb.*"] {
        assert_eq!(granted(&[all]).visible_tables(), Some(vec![("", true)]));
    }
    assert_eq!(granted(&["monitor"]).visible_tables(), None);
    assert_eq!(Rights::Unauthenticated.visible_tables(), Some(Vec::new()));
}

#[test]
fn a_connection_gains_new_grants_and_ends_with_a_revoked_one() {
    let access = with_shop();
    let old = Keyring::new(Some(&access), &[])
        .authenticate(None, key(1).hash)
        .cloned();
    let old = old.expect("known");
    let renewed = |changes: Vec<Change>| {
        let next = changes
            .into_iter()
            .try_fold(access.clone(), |access, change| access.after(change));
        let keyring = Keyring::new(Some(&next.expect("made")), &[]);
        keyring.renew(&old).map(|new| new.rights.clone())
    };
    let change = |add, remove| Change::Grants {
        user: "shop".into(),
        add: grants(add),
        remove: grants(remove),
    };
    assert_eq!(
        renewed(vec![change(&["monitor"], &[])]),
        Some(granted(&["write:carts", "monitor"]))
    );
    assert_eq!(renewed(vec![change(&["monitor"], &["write:carts"])]), None);
    assert_eq!(renewed(vec![Change::RevokeKey("shop".into(), KeyId(1))]), None);
    let reused = Key { id: KeyId(7), ..key(1) };
    let another = Change::CreateUser("ana".into(), grants(&["write:carts"]), reused);
    assert_eq!(renewed(vec![Change::DropUser("shop".into()), another]), None);
}

#[test]
fn nothing_secret_is_printed() {
    let access = Access::new(1, authority(201), Some(Secret::new([202])));
    let printed = format!(
        "{:?}",
        access.after(Change::CreateUser("shop".into(), Vec::new(), signing_key(203)))
    );
    assert!(
        !printed.contains("201, 201") && !printed.contains("202") && !printed.contains("203, 203"),
        "{printed}"
    );
}
