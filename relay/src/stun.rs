//! A STUN server (RFC 8489, binding requests only). It tells a browser the public address of its
//! router, so that two people at home can connect directly.

use std::{
    io::{self, IoSliceMut},
    net::SocketAddr,
};

use bytecodec::{DecodeExt as _, EncodeExt as _};
use prometheus_client::metrics::counter::Counter;
use quinn_udp::{RecvMeta, Transmit, UdpSocketState};
use stun_codec::{
    Message, MessageClass, MessageDecoder, MessageEncoder, RawAttribute,
    rfc5389::{Attribute, attributes::XorMappedAddress, methods::BINDING},
};
use tokio::{io::Interest, net::UdpSocket};

/// Maximum size of a request, in bytes (RFC 8489, section 6.1). Those of browsers have 20 to 28.
const REQUEST_BYTES_MAX: usize = 548;

/// A UDP socket that knows at which of the machine's addresses a datagram has arrived. Routers drop
/// an answer that comes from another one.
#[derive(Debug)]
pub(crate) struct Socket {
    socket: UdpSocket,
    state: UdpSocketState,
}

impl Socket {
    pub(crate) fn new(socket: UdpSocket) -> io::Result<Self> {
        let state = UdpSocketState::new((&socket).into())?;
        Ok(Self { socket, state })
    }

    /// Waits for a datagram and answers it. Returns whether it was a request.
    async fn answer_next(&self) -> io::Result<bool> {
        let mut request = [0; REQUEST_BYTES_MAX];
        let mut meta = [RecvMeta::default()];
        let receive = || {
            self.state
                .recv((&self.socket).into(), &mut [IoSliceMut::new(&mut request)], &mut meta)
        };
        self.socket.async_io(Interest::READABLE, receive).await?;
        let [meta] = meta;
        // The system may join several datagrams of one sender. Clients repeat the others.
        let length = meta.len.min(meta.stride).min(REQUEST_BYTES_MAX);
        let Some(response) = respond(&request[..length], meta.addr) else {
            return Ok(false);
        };
        let transmit = Transmit {
            destination: meta.addr,
            ecn: None,
            contents: &response,
            segment_size: None,
            src_ip: meta.dst_ip,
        };
        let send = || self.state.try_send((&self.socket).into(), &transmit);
        self.socket.async_io(Interest::WRITABLE, send).await.map(|()| true)
    }
}

/// Answers requests until the task is dropped.
pub(crate) async fn serve(socket: Socket, response_count: Counter) {
    loop {
        // Errors concern single datagrams, which clients repeat.
        if let Ok(true) = socket.answer_next().await {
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

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn answers_from_the_address_that_was_asked() {
        let server = UdpSocket::bind("0.0.0.0:0").await.unwrap();
        let asked = SocketAddr::from(([127, 0, 0, 2], server.local_addr().unwrap().port()));
        tokio::spawn(serve(Socket::new(server).unwrap(), Counter::default()));
        let client = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        client.send_to(&[b"\0\x01\0\0", ID].concat(), asked).await.unwrap();
        assert_eq!(client.recv_from(&mut [0; 64]).await.unwrap(), (32, asked));
    }

    proptest! {
        #[test]
        fn no_datagram_gets_a_longer_answer(length in 0..40_u8, rest in prop::collection::vec(0..9_u8, 0..40)) {
            let request = [&[0, 1, 0, length], ID, &rest].concat();
            prop_assert!(respond(&request, ([192, 0, 2, 1], 1).into()).is_none_or(|response| response.len() == 32));
        }
    }
}
