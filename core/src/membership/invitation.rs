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

use super::{DiscoverySecret, OperationId, Ticket, record::read_handover};
use crate::{
    id::StoreId,
    wire::{
        WireError,
        bytes::{Reader, Writer as _},
    },
};

const VERSION: u8 = 3;

/// The longest store name that an invitation can carry, in bytes.
pub const NAME_BYTES_MAX: usize = 256;

/// The most relays that an invitation can name: as many as a node keeps connections to.
pub const RELAYS_MAX: usize = 16;

/// The longest relay address, in bytes.
pub const RELAY_BYTES_MAX: usize = 512;

const CHECKSUM_BYTES: usize = 4;

/// The most characters that any invitation can have. Longer text is rejected before it is decoded.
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
    /// The text contains a character that no invitation has.
    #[error(
        "character {at} of the invitation is '{}', which no invitation contains; copy the whole link, and nothing else",
        found.escape_default()
    )]
    Character {
        /// The invalid character.
        found: char,
        /// Its position, counted in characters from 1.
        at: usize,
    },
    /// The end of the invitation is missing.
    #[error("the invitation is cut off after {found} of {expected} characters; copy the whole link")]
    Truncated {
        /// The number of characters given.
        found: usize,
        /// The number of characters of the whole invitation.
        expected: usize,
    },
    /// Further characters follow the invitation.
    #[error("the invitation has {expected} characters, but {found} were given; copy the link, and nothing else")]
    Trailing {
        /// The number of characters given.
        found: usize,
        /// The number of characters of the invitation.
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

    /// Decodes an invitation.
    ///
    /// # Errors
    /// An [`InvitationError`] that names the cause and a remedy.
    pub fn decode(input: &str) -> Result<Self, InvitationError> {
        let text = fragment(input)?;
        let bytes = decode_prefix(text);
        let mut reader = Reader::new(&bytes);
        match reader.byte() {
            Ok(VERSION) => {}
            Ok(other) => return Err(InvitationError::Version(other)),
            Err(_) => return Err(InvitationError::Empty),
        }
        // A length above the bound means that the length itself is damaged.
        let length = reader.length("content", TEXT_CHARS_MAX);
        let length = length.map_err(|_| InvitationError::Damaged)?;
        let content = reader.rest();
        let expected = (4 * (bytes.len() - content.len() + length + CHECKSUM_BYTES)).div_ceil(3);
        match text.len() {
            found if found < expected => return Err(InvitationError::Truncated { found, expected }),
            found if found > expected => return Err(InvitationError::Trailing { found, expected }),
            _ => {}
        }
        // Not all bits of the last character are used. Comparing with the canonical text rejects
        // variants.
        let is_canonical = Base64UrlUnpadded::encode_string(&bytes) == text;
        let parts = bytes.split_last_chunk::<CHECKSUM_BYTES>();
        if !is_canonical || parts.is_none_or(|(payload, claimed)| checksum(payload) != *claimed) {
            return Err(InvitationError::Damaged);
        }
        let malformed = |_| InvitationError::Malformed("has malformed contents");
        let invitation = Self::read(&content[..length]).map_err(malformed)?;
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

/// Strips the whitespace and the `#` that people paste along with a fragment, and the preview that
/// follows a `~` in a link. Checks the characters.
fn fragment(input: &str) -> Result<&str, InvitationError> {
    let text = input.trim();
    let text = text.strip_prefix('#').unwrap_or(text);
    let text = text.split('~').next().unwrap_or(text);
    let is_invalid = |char: char| !(char.is_ascii_alphanumeric() || matches!(char, '-' | '_'));
    match text.chars().enumerate().find(|(_, char)| is_invalid(*char)) {
        Some((at, found)) => Err(InvitationError::Character { found, at: at + 1 }),
        None if text.len() > TEXT_CHARS_MAX => Err(InvitationError::Trailing {
            found: text.len(),
            expected: TEXT_CHARS_MAX,
        }),
        None => Ok(text),
    }
}

/// Decodes base64url text. If the end is missing, returns the bytes that are complete.
fn decode_prefix(text: &str) -> Vec<u8> {
    let is_digit = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_".contains(byte);
    let whole_groups = text.bytes().take_while(is_digit).count() / 4 * 4;
    Base64UrlUnpadded::decode_vec(text)
        .or_else(|_| Base64UrlUnpadded::decode_vec(&text[..whole_groups]))
        .unwrap_or_default()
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

    #[test]
    fn ignores_whitespace_and_the_hash_sign_around_a_fragment() {
        let text = invitation().encode().unwrap();
        assert_eq!(decode(&format!(" #{text}\n")), Ok(invitation()));
    }

    #[test]
    fn errors_name_the_cause() {
        let text = invitation().encode().unwrap();
        let length = text.len();
        assert_eq!(decode(" "), Err(InvitationError::Empty));
        assert_eq!(decode("#"), Err(InvitationError::Empty));
        let url = format!("https://example.org/#{text}");
        assert_eq!(decode(&url), Err(InvitationError::Character { found: ':', at: 6 }));
        for found in 4..length {
            let error = decode(&text[..found]).unwrap_err();
            assert!(
                matches!(error, InvitationError::Truncated { .. }),
                "{found} characters: {error}"
            );
        }
        let doubled = format!("{text}{text}");
        assert!(matches!(decode(&doubled), Err(InvitationError::Trailing { .. })));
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
