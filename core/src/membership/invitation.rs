//! Invitations as text: all that a newcomer needs to find a store and to join it. The text fits
//! the fragment of a link. Its uses and its expiry are in the membership log.
//!
//! ```text
//! text     = base64url without padding (RFC 4648, section 5) of:
//!            version (1 byte), varint length of content, content, checksum (4 bytes)
//! content  = discovery secret (32), store (16), ticket, 0 | 1 and a handover (16),
//!            varint length, name, varint count of relays, per relay varint length, address
//! ticket   = role or 4 for a public link (1), inviter (16), seed (16)
//! checksum = the first bytes of SHA-256 of all bytes before it
//! ```
//!
//! The checksum detects accidental damage. It does not protect against an attacker.

use alloc::{string::String, vec::Vec};

use base64ct::{Base64UrlUnpadded, Encoding as _};
use sha2::{Digest as _, Sha256};

use super::{DiscoverySecret, OperationId, Ticket, pasted::Pasted, record::read_handover};
use crate::{
    id::StoreId,
    wire::{
        WireError,
        bytes::{Reader, Writer as _},
    },
};

const VERSION: u8 = 3;

/// Text with a greater first byte, or with fewer characters, is no invitation of any version.
const VERSION_MAX: u8 = 31;
const TEXT_CHARS_MIN: usize = 40;

/// The longest store name that an invitation can carry, in bytes.
pub const NAME_BYTES_MAX: usize = 256;

/// The most relays that an invitation can name: as many as a node keeps connections to.
pub const RELAYS_MAX: usize = 16;

/// The longest relay address, in bytes.
pub const RELAY_BYTES_MAX: usize = 512;

const CHECKSUM_BYTES: usize = 4;

/// The most characters that any invitation can have.
const TEXT_CHARS_MAX: usize = (98 + NAME_BYTES_MAX + RELAYS_MAX * (RELAY_BYTES_MAX + 2) + 32) * 4 / 3;

/// The contents of an invitation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Invitation {
    /// The store's name.
    pub name: String,
    /// Finds the members and the mailboxes.
    pub discovery: DiscoverySecret,
    /// The store, whose id makes its log verifiable.
    pub store: StoreId,
    /// The last handover of ownership that its maker knew. The newcomer accepts no first log
    /// without it, so a former owner cannot pass for the present one.
    pub handover: Option<OperationId>,
    /// Lets its holder join or read.
    pub ticket: Ticket,
    /// The addresses of the relays where members find each other.
    pub relays: Vec<String>,
}

/// Why text is not a valid invitation.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum InvitationError {
    /// The text is empty.
    #[error("the invitation is empty; copy the whole link")]
    Empty,
    /// The text is something else, such as the address of a page.
    #[error("the text has no invitation; copy the whole link, with the part after `#join=`")]
    Missing,
    /// The text has different invitations, so the store that is meant is unknown.
    #[error("the text has several invitations; copy only one link")]
    Several,
    /// The end of the invitation is missing.
    #[error("the invitation is cut off after {found} of {expected} characters; copy the whole link")]
    Truncated {
        /// The number of characters given.
        found: usize,
        /// The number of characters of the whole invitation.
        expected: usize,
    },
    /// The checksum does not match: some characters were changed.
    #[error("the invitation was changed on its way; copy the link again, or ask for a new one")]
    Damaged,
    /// This software does not support the version of the invitation.
    #[error("the invitation has version {0}, which this software does not support; update the software")]
    Version(u8),
    /// The invitation is undamaged, but its contents are not valid.
    #[error("the invitation {0}; ask for a new one")]
    Malformed(&'static str),
}

impl Invitation {
    /// Encodes the invitation as text.
    ///
    /// # Errors
    /// [`InvitationError::Malformed`] if the name or the relays exceed their bounds.
    pub fn encode(&self) -> Result<String, InvitationError> {
        Self::validate(&self.name, &self.relays)?;
        let mut content = [&self.discovery.0[..], &self.store.0].concat();
        Ticket::write(Some(&self.ticket), &mut content);
        OperationId::write_all(self.handover.as_slice(), &mut content);
        content.text(&self.name);
        content.varint(self.relays.len() as u64);
        for relay in &self.relays {
            content.text(relay);
        }
        let mut bytes = Vec::from([VERSION]);
        bytes.varint(content.len() as u64);
        bytes.put(&content);
        let checksum = checksum(&bytes);
        bytes.put(&checksum);
        Ok(Base64UrlUnpadded::encode_string(&bytes))
    }

    /// Reads the invitation in a link, or one without a link. The text may be wrapped over lines or
    /// percent-encoded, and anything may follow the invitation.
    ///
    /// # Errors
    /// An [`InvitationError`] that names the cause and a remedy. It quotes nothing of the text.
    pub fn decode(input: &str) -> Result<Self, InvitationError> {
        let mut found = Err(InvitationError::Empty);
        // An application may have a field of the same name.
        for candidate in Pasted::new(input).candidates() {
            match (&found, Self::decode_digits(candidate)) {
                (Ok(first), Ok(next)) if *first != next => return Err(InvitationError::Several),
                (Err(InvitationError::Empty | InvitationError::Missing), next) | (Err(_), next @ Ok(_)) => found = next,
                _ => {}
            }
        }
        found
    }

    /// Decodes the invitation at the start of some base64url digits.
    fn decode_digits(digits: &str) -> Result<Self, InvitationError> {
        let digits = &digits[..digits.len().min(TEXT_CHARS_MAX)];
        let start = Base64UrlUnpadded::decode_vec(&digits[..digits.len() / 4 * 4]).unwrap_or_default();
        let mut reader = Reader::new(&start);
        match reader.byte() {
            Ok(VERSION) => {}
            Ok(other @ ..=VERSION_MAX) if digits.len() >= TEXT_CHARS_MIN => {
                return Err(InvitationError::Version(other));
            }
            _ if digits.is_empty() => return Err(InvitationError::Empty),
            _ => return Err(InvitationError::Missing),
        }
        // A length above the bound means that the length itself is damaged.
        let length = reader.length("content", TEXT_CHARS_MAX);
        let length = length.map_err(|_| InvitationError::Damaged)?;
        let header = start.len() - reader.rest().len();
        let expected = (4 * (header + length + CHECKSUM_BYTES)).div_ceil(3);
        let found = digits.len();
        let text = digits
            .get(..expected)
            .ok_or(InvitationError::Truncated { found, expected })?;
        // This also refuses a last character whose unused bits are set.
        let bytes = Base64UrlUnpadded::decode_vec(text).map_err(|_| InvitationError::Damaged)?;
        let parts = bytes.split_last_chunk::<CHECKSUM_BYTES>();
        let intact = parts.filter(|(payload, claimed)| checksum(payload) == **claimed);
        let (payload, _) = intact.ok_or(InvitationError::Damaged)?;
        let malformed = |_| InvitationError::Malformed("has malformed contents");
        let invitation = Self::read(&payload[header..]).map_err(malformed)?;
        Self::validate(&invitation.name, &invitation.relays)?;
        Ok(invitation)
    }

    fn read(content: &[u8]) -> Result<Self, WireError> {
        let reader = &mut Reader::new(content);
        let discovery = DiscoverySecret(reader.array()?);
        let store = StoreId(reader.array()?);
        let ticket = Ticket::read(reader)?.ok_or(WireError::OutOfRange("role"))?;
        let handover = read_handover(reader)?;
        let name = reader.text(NAME_BYTES_MAX)?.into();
        let count = reader.length("relays", RELAYS_MAX)?;
        let relays = (0..count)
            .map(|_| Ok(reader.text(RELAY_BYTES_MAX)?.into()))
            .collect::<Result<_, WireError>>()?;
        reader.clone().finish()?;
        Ok(Self {
            name,
            discovery,
            store,
            handover,
            ticket,
            relays,
        })
    }

    /// Checks that a name and relays fit an invitation.
    ///
    /// # Errors
    /// [`InvitationError::Malformed`] if they do not.
    pub fn validate(name: &str, relays: &[String]) -> Result<(), InvitationError> {
        let problem = if name.is_empty() {
            "names no store"
        } else if name.len() > NAME_BYTES_MAX {
            "has a store name longer than 256 bytes"
        } else if relays.len() > RELAYS_MAX {
            "names more than 16 relays"
        } else if relays
            .iter()
            .any(|relay| relay.is_empty() || relay.len() > RELAY_BYTES_MAX)
        {
            "has a relay address that is empty or longer than 512 bytes"
        } else {
            return Ok(());
        };
        Err(InvitationError::Malformed(problem))
    }
}

fn checksum(bytes: &[u8]) -> [u8; CHECKSUM_BYTES] {
    *Sha256::digest(bytes)
        .first_chunk()
        .expect("a SHA-256 hash has 32 bytes")
}

#[cfg(test)]
mod tests {
    use alloc::{format, string::ToString as _};
    use core::str;

    use proptest::prelude::*;

    use super::{super::Role, *};

    const RELAY: &str = "/dns4/relay.example.org/tcp/443/wss/p2p/12D3KooWGzBhyT3a2YzTsNcXVqGZTBQ8UYxQ8gYxxG8gGZ4pCkwQ";

    fn invitation() -> Invitation {
        Invitation {
            name: "shopping-list".into(),
            discovery: DiscoverySecret([0xa5; 32]),
            store: StoreId([1; 16]),
            handover: None,
            ticket: Ticket::new(Role::Writer, false, OperationId([1; 16]), [2; 16]),
            relays: [RELAY.into()].into(),
        }
    }

    fn decode(text: &str) -> Result<Invitation, InvitationError> {
        Invitation::decode(text)
    }

    #[test]
    fn an_invitation_with_one_relay_has_under_270_characters() {
        let text = invitation().encode().unwrap();
        assert_eq!(decode(&text), Ok(invitation()));
        assert_eq!(text.len(), 263, "{text}");
        let long = Invitation {
            name: "n".repeat(64),

            ..invitation()
        };
        assert!(long.encode().unwrap().len() < 340);
    }

    /// Returns text with a separator after every 60 characters.
    fn wrapped(text: &str, separator: &str) -> String {
        let lines = text.as_bytes().chunks(60).map(|line| str::from_utf8(line).unwrap());
        Vec::from_iter(lines).join(separator)
    }

    #[test]
    fn reads_a_link_as_people_paste_it() {
        let text = invitation().encode().unwrap();
        let link = format!("https://example.org/#join={text}");
        let endings = [
            ".", ",", ")", "/", ">", "].", "\u{2026}", "~WyJ4Il0", "&x=1", " thanks", "\nAda",
        ];
        let separators = ["\n", "\r\n", " ", "\n> ", "%20", "%0A", "\u{ad}", "\u{200b}", "%C2%A0"];
        let others = [
            format!(" #{text}\n"),
            format!("(\"{text}\")"),
            format!("join={text}"),
            format!("example.org/#join={text}"),
            format!("https://example.org/%23join={text}"),
            format!("https://example.org/%23JOIN%3d{text}"),
            format!("https://example.org/?join=yes#/list?a=1&join={text}"),
            format!("https://example.org/#jo\nin={text}"),
            format!("Join us: <{link}>"),
            format!("[{link}]({link})"),
        ];
        let forms = endings.iter().map(|ending| format!("{link}{ending}"));
        let forms = forms.chain(separators.iter().map(|separator| wrapped(&link, separator)));
        for form in forms.chain(others) {
            assert_eq!(decode(&form), Ok(invitation()), "{form}");
        }
    }

    #[test]
    fn refuses_a_text_with_two_different_invitations() {
        let other = Invitation {
            store: StoreId([2; 16]),
            ..invitation()
        };
        let [text, other] = [invitation(), other].map(|invitation| invitation.encode().unwrap());
        for field in ["&join=", "%23JOIN%3D", "&%6Aoin=%23", "\nhttps://example.org/#join="] {
            assert_eq!(
                decode(&format!("#join={text}{field}{other}")),
                Err(InvitationError::Several)
            );
        }
    }

    #[test]
    fn errors_name_the_cause() {
        let text = invitation().encode().unwrap();
        let length = text.len();
        for empty in [" ", "#", "https://example.org/#join="] {
            assert_eq!(decode(empty), Err(InvitationError::Empty));
        }
        // No page reads an invitation that has no field.
        let bare = format!("https://example.org/#{text}");
        for other in ["https://example.org/#/list", "Ada", "%4", &"abandon ".repeat(12), &bare] {
            assert_eq!(decode(other), Err(InvitationError::Missing), "{other}");
        }
        assert_eq!(decode(&text.replacen('A', "B", 1)), Err(InvitationError::Version(7)));
        let cut = format!("?join=yes#join={}.&join=no", &text[..100]);
        assert!(matches!(
            decode(&cut),
            Err(InvitationError::Truncated { found: 100, .. })
        ));
        for found in 4..length {
            let error = decode(&text[..found]).unwrap_err();
            assert!(
                matches!(error, InvitationError::Truncated { .. }),
                "{found} characters: {error}"
            );
        }
    }

    #[test]
    fn detects_a_changed_character() {
        let text = invitation().encode().unwrap();
        for at in 0..text.len() {
            let mut changed = text.clone().into_bytes();
            changed[at] = if changed[at] == b'B' { b'C' } else { b'B' };
            let changed = str::from_utf8(&changed).unwrap();
            assert!(decode(changed).is_err(), "the character {at} was changed");
        }
    }

    #[test]
    fn rejects_names_and_relays_beyond_their_bounds() {
        let long = "n".repeat(NAME_BYTES_MAX + 1);
        let relays = |count| (0..count).map(|n: usize| n.to_string()).collect::<Vec<_>>();
        for invitation in [
            Invitation {
                name: String::new(),
                ..invitation()
            },
            Invitation {
                name: long,
                ..invitation()
            },
            Invitation {
                relays: relays(RELAYS_MAX + 1),
                ..invitation()
            },
            Invitation {
                relays: [String::new()].into(),
                ..invitation()
            },
        ] {
            assert!(matches!(invitation.encode(), Err(InvitationError::Malformed(_))));
        }
    }

    proptest! {
        #[test]
        fn every_invitation_round_trips(
            name in "\\PC{1,60}",
            secret in any::<[u8; 32]>(),
            relays in proptest::collection::vec("[ -~]{1,100}", 0..RELAYS_MAX),

        ) {
            let invitation = Invitation { name, discovery: DiscoverySecret(secret), relays, ..invitation() };
            prop_assert_eq!(decode(&invitation.encode().unwrap()), Ok(invitation));
        }

        #[test]
        fn arbitrary_text_is_decoded_without_panic(text in "\\PC{0,300}", bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
            let _ = decode(&text);
            let _ = decode(&Base64UrlUnpadded::encode_string(&bytes));
        }
    }
}
