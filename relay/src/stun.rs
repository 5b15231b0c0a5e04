//! A STUN server (RFC 8489, binding requests only). It tells a browser the public address of its
//! router, so that two people at home can connect directly.

use std::net::SocketAddr;

use bytecodec::{DecodeExt as _, EncodeExt as _};
use prometheus_client::metrics::counter::Counter;
use stun_codec::{
    Message, MessageClass, MessageDecoder, MessageEncoder, RawAttribute,
    rfc5389::{Attribute, attributes::XorMappedAddress, methods::BINDING},
};
use tokio::net::UdpSocket;

/// Maximum size of a request, in bytes (RFC 8489, section 6.1). Those of browsers have 20 to 28.
const REQUEST_BYTES_MAX: usize = 548;

/// Answers requests until the task is dropped.
pub(crate) async fn serve(socket: UdpSocket, response_count: Counter) {
    let mut request = [0; REQUEST_BYTES_MAX];
    loop {
        // Errors concern single datagrams, which clients repeat.
        if let Ok((length, from)) = socket.recv_from(&mut request).await
            && let Some(response) = respond(&request[..length], from)
            && socket.send_to(&response, from).await.is_ok()
        {
            response_count.inc();
        }
    }
}

/// Returns the answer to a binding request, or `None` for any other datagram. It has only the one
/// attribute that is needed, so that forged requests amplify traffic as little as possible.
fn respond(request: &[u8], from: SocketAddr) -> Option<Vec<u8>> {
    let request = MessageDecoder::<RawAttribute>::new()
        .decode_from_bytes(request)
        .ok()?
        .ok()?;
    if request.class() != MessageClass::Request || request.method() != BINDING {
        return None;
    }
    let mut response = Message::<Attribute>::new(MessageClass::SuccessResponse, BINDING, request.transaction_id());
    response.add_attribute(XorMappedAddress::new((from.ip().to_canonical(), from.port()).into()));
    MessageEncoder::new().encode_into_bytes(response).ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The magic cookie and the transaction id of RFC 5769, section 2.2.
    const ID: &[u8] = b"\x21\x12\xa4\x42\xb7\xe7\xa7\x01\xbc\x34\xd6\x86\xfa\x87\xdf\xae";

    #[test]
    fn answers_with_the_address_as_in_rfc_5769_and_never_answers_an_answer() {
        let request = [b"\0\x01\0\0", ID].concat();
        let expected = [b"\x01\x01\0\x0c", ID, b"\0\x20\0\x08\0\x01\xa1\x47\xe1\x12\xa6\x43"].concat();
        for from in ["192.0.2.1:32853", "[::ffff:192.0.2.1]:32853"] {
            assert_eq!(respond(&request, from.parse().unwrap()).unwrap(), expected);
            assert_eq!(respond(&expected, from.parse().unwrap()), None);
        }
    }

    proptest! {
        #[test]
        fn no_datagram_gets_a_longer_answer(length in 0..40_u8, rest in prop::collection::vec(0..9_u8, 0..40)) {
            let request = [&[0, 1, 0, length], ID, &rest].concat();
            prop_assert!(respond(&request, ([192, 0, 2, 1], 1).into()).is_none_or(|response| response.len() == 32));
        }
    }
}
