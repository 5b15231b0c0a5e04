//! The stream on which a member shows its token; see `gossipstore_relay_protocol::admission`.

use std::{fmt, io, iter, time::Duration};

use futures::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use gossipstore_relay_protocol::{
    admission::{PROTOCOL, TOKEN_BYTES_MAX, encode_answer},
    bytes::{Reader, Writer as _},
};
use libp2p::{
    StreamProtocol,
    request_response::{self, Config, ProtocolSupport},
};

use super::denial::Denial;

/// Time in which a token must arrive, and in which the answer must be read.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum number of tokens of one connection that are read at the same time.
const CONCURRENT_REQUESTS_MAX: usize = 16;

/// The libp2p behaviour that receives tokens and sends answers.
pub(crate) type Behaviour = request_response::Behaviour<Codec>;

pub(crate) fn behaviour() -> Behaviour {
    let config = Config::default()
        .with_request_timeout(REQUEST_TIMEOUT)
        .with_max_concurrent_streams(CONCURRENT_REQUESTS_MAX);
    Behaviour::new(
        iter::once((StreamProtocol::new(PROTOCOL), ProtocolSupport::Inbound)),
        config,
    )
}

/// An encoded JWT, or nothing. Logs do not show it.
pub(crate) struct Token(pub(crate) Vec<u8>);

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(..)")
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Codec;

impl request_response::Codec for Codec {
    type Protocol = StreamProtocol;
    type Request = Token;
    type Response = Option<Denial>;

    async fn read_request<T: AsyncRead + Unpin + Send>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<Token> {
        let mut bytes = Vec::new();
        // The length has up to two bytes, and the member closes the stream after the token.
        io.take(TOKEN_BYTES_MAX as u64 + 2).read_to_end(&mut bytes).await?;
        let mut reader = Reader::new(&bytes);
        let token = reader
            .length("token", TOKEN_BYTES_MAX)
            .and_then(|length| reader.take(length));
        token.map(|token| Token(token.into())).map_err(io::Error::other)
    }

    async fn write_response<T: AsyncWrite + Unpin + Send>(
        &mut self,
        _: &StreamProtocol,
        io: &mut T,
        denial: Option<Denial>,
    ) -> io::Result<()> {
        let (answer, mut bytes) = (
            encode_answer(denial.map(|denial| denial.to_string()).as_deref()),
            Vec::new(),
        );
        bytes.varint(answer.len() as u64);
        bytes.put(&answer);
        io.write_all(&bytes).await
    }

    async fn read_response<T: AsyncRead + Unpin + Send>(
        &mut self,
        _: &StreamProtocol,
        _: &mut T,
    ) -> io::Result<Option<Denial>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    async fn write_request<T: AsyncWrite + Unpin + Send>(
        &mut self,
        _: &StreamProtocol,
        _: &mut T,
        _: Token,
    ) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
