//! Seals bytes to a public key, by HPKE (RFC 9180): the base mode, one message, and the suite
//! DHKEM(X25519, HKDF-SHA256), HKDF-SHA256, ChaCha20Poly1305.
//!
//! ```text
//! sealed = encapsulated key (32), ciphertext, tag (16)
//! ```
//!
//! The crate `hpke` is not used, because it needs another version of ChaCha20-Poly1305 than
//! libp2p's Noise. The WebAssembly module would then contain that cipher twice.

use alloc::vec::Vec;

use chacha20poly1305::{AeadInOut as _, ChaCha20Poly1305, KeyInit as _};
use hkdf::Hkdf;
use sha2::Sha256;
use x25519_dalek::{PublicKey, SharedSecret, StaticSecret};
use zeroize::Zeroizing;

use super::EncryptionKey;

/// By how many bytes sealing lengthens a text.
pub(crate) const OVERHEAD_BYTES: usize = 32 + 16;

/// The `suite_id` of the KEM (section 4.1), and that of the whole suite (section 5.1).
const KEM: &[u8] = b"KEM\x00\x20";
const SUITE: &[u8] = b"HPKE\x00\x20\x00\x01\x00\x03";

const MODE_BASE: u8 = 0;

/// Binds a sealed text to its use. Opening needs the same values.
#[derive(Clone, Copy)]
pub(crate) struct Binding<'a> {
    /// Names the purpose.
    pub(crate) info: &'a [u8],
    /// The associated data.
    pub(crate) aad: &'a [u8],
}

/// Returns the result of `SealBase` (section 6.1). `None` for a weak key, with which everybody
/// could open it. `random` yields the ephemeral key, and must not be used again.
pub(crate) fn seal(recipient: &EncryptionKey, random: &[u8; 32], binding: Binding<'_>, text: &[u8]) -> Option<Vec<u8>> {
    // `DeriveKeyPair` (section 7.1.3).
    let ephemeral = StaticSecret::from(*expand(KEM, &extract(KEM, b"", b"dkp_prk", random), b"sk", b"", 32));
    let encapsulated = PublicKey::from(&ephemeral).to_bytes();
    let dh = ephemeral.diffie_hellman(&recipient.0.into());
    let (cipher, nonce) = key_schedule(&dh, &encapsulated, recipient, binding.info)?;
    let mut sealed = Vec::from(text);
    cipher.encrypt_in_place(&nonce.into(), binding.aad, &mut sealed).ok()?;
    Some([&encapsulated[..], &sealed].concat())
}

/// Returns the result of `OpenBase` (section 6.1). `None` unless [`seal`] has made these bytes, for
/// this key and this binding.
pub(super) fn open(
    secret: &StaticSecret,
    public: &EncryptionKey,
    binding: Binding<'_>,
    sealed: &[u8],
) -> Option<Zeroizing<Vec<u8>>> {
    let (encapsulated, sealed) = sealed.split_first_chunk()?;
    let dh = secret.diffie_hellman(&(*encapsulated).into());
    let (cipher, nonce) = key_schedule(&dh, encapsulated, public, binding.info)?;
    let mut text = Zeroizing::new(Vec::from(sealed));
    cipher.decrypt_in_place(&nonce.into(), binding.aad, &mut *text).ok()?;
    Some(text)
}

/// Returns the cipher and the nonce of the first message: `ExtractAndExpand` (section 4.1), and
/// then `KeySchedule` (section 5.1) without a pre-shared key.
fn key_schedule(
    dh: &SharedSecret,
    encapsulated: &[u8; 32],
    recipient: &EncryptionKey,
    info: &[u8],
) -> Option<(ChaCha20Poly1305, [u8; 12])> {
    // Section 7.1.4: a key of low order gives the result zero.
    if !dh.was_contributory() {
        return None;
    }
    let kem_context = [*encapsulated, recipient.0];
    let eae_prk = extract(KEM, b"", b"eae_prk", dh.as_bytes());
    let shared_secret = expand(KEM, &eae_prk, b"shared_secret", kem_context.as_flattened(), 32);

    let psk_id_hash = extract(SUITE, b"", b"psk_id_hash", b"");
    let info_hash = extract(SUITE, b"", b"info_hash", info);
    let context = [&[MODE_BASE][..], &*psk_id_hash, &*info_hash].concat();
    let secret = extract(SUITE, &*shared_secret, b"secret", b"");
    let key = expand(SUITE, &secret, b"key", &context, 32);
    let nonce = expand(SUITE, &secret, b"base_nonce", &context, 12);
    Some((ChaCha20Poly1305::new((&*key).into()), *nonce.first_chunk()?))
}

/// `LabeledExtract` (section 4).
fn extract(suite: &[u8], salt: &[u8], label: &[u8], ikm: &[u8]) -> Zeroizing<[u8; 32]> {
    let labeled = Zeroizing::new([b"HPKE-v1", suite, label, ikm].concat());
    Zeroizing::new(Hkdf::<Sha256>::extract(Some(salt), &labeled).0.into())
}

/// `LabeledExpand` (section 4), for a `length` of up to 32 bytes. The result begins with them.
fn expand(suite: &[u8], prk: &[u8; 32], label: &[u8], info: &[u8], length: u8) -> Zeroizing<[u8; 32]> {
    let labeled = [&[0, length][..], b"HPKE-v1", suite, label, info].concat();
    let mut output = Zeroizing::new([0; 32]);
    let hkdf = Hkdf::<Sha256>::from_prk(prk).expect("the key is as long as the hash");
    hkdf.expand(&labeled, &mut *output)
        .expect("HKDF gives up to 8,160 bytes");
    output
}

#[cfg(test)]
mod tests {
    use data_encoding::HEXLOWER;

    use super::*;

    /// RFC 9180, appendix A.2.1, and the encryption with the sequence number 0 in A.2.1.1.
    const IKM_E: &str = "909a9b35d3dc4713a5e72a4da274b55d3d3821a37e5d099e74a647db583a904b";
    const SK_RM: &str = "8057991eef8f1f1af18f4a9491d16a1ce333f695d4db8e38da75975c4478e0fb";
    const PK_RM: &str = "4310ee97d88cc1f088a5576c77ab0cf5c3ac797f3d95139c6c84b5429c59662a";
    const ENC: &str = "1afa08d3dec047a643885163f1180476fa7ddb54c6a8029ea33f95796bf2ac4a";
    const CT: &str = "1c5250d8034ec2b784ba2cfd69dbdb8af406cfe3ff938e131f0def8c8b60b4db21993c62ce81883d2dd1b51a28";
    const PT: &[u8] = b"Beauty is truth, truth beauty";
    const BINDING: Binding<'_> = Binding {
        info: b"Ode on a Grecian Urn",
        aad: b"Count-0",
    };

    fn key(hex: &str) -> [u8; 32] {
        HEXLOWER.decode(hex.as_bytes()).unwrap().try_into().unwrap()
    }

    fn open_as_recipient(binding: Binding<'_>, sealed: &[u8]) -> Option<Vec<u8>> {
        open(&key(SK_RM).into(), &EncryptionKey(key(PK_RM)), binding, sealed).map(|text| text.to_vec())
    }

    fn vector() -> Vec<u8> {
        HEXLOWER.decode([ENC, CT].concat().as_bytes()).unwrap()
    }

    #[test]
    fn seals_and_opens_the_vector_of_the_rfc() {
        assert_eq!(
            seal(&EncryptionKey(key(PK_RM)), &key(IKM_E), BINDING, PT),
            Some(vector())
        );
        assert_eq!(open_as_recipient(BINDING, &vector()).as_deref(), Some(PT));
        assert_eq!(vector().len(), PT.len() + OVERHEAD_BYTES);
    }

    #[test]
    fn opens_nothing_with_another_binding_or_a_changed_byte() {
        for binding in [Binding { info: b"", ..BINDING }, Binding { aad: b"", ..BINDING }] {
            assert_eq!(open_as_recipient(binding, &vector()), None);
        }
        for at in 0..vector().len() {
            let mut flipped = vector();
            flipped[at] ^= 0x80;
            assert_eq!(open_as_recipient(BINDING, &flipped), None);
            assert_eq!(open_as_recipient(BINDING, &vector()[..at]), None);
        }
    }

    #[test]
    fn seals_nothing_to_a_key_of_low_order() {
        for first_byte in [0, 1] {
            let weak = EncryptionKey(core::array::from_fn(|at| if at == 0 { first_byte } else { 0 }));
            assert_eq!(seal(&weak, &key(IKM_E), BINDING, PT), None);
        }
    }
}
