//! The methods with which a test controls the node. `page/peer.ts` documents each of them.

use std::{
    cell::{Cell, RefCell},
    collections::{HashMap, VecDeque},
    io,
    rc::Rc,
};

use futures::{
    AsyncReadExt as _, AsyncWriteExt as _, StreamExt as _,
    future::try_join_all,
    io::{ReadHalf, WriteHalf},
};
use libp2p::{Multiaddr, PeerId, Stream, StreamProtocol, multiaddr::Protocol};
use wasm_bindgen::{JsError, prelude::wasm_bindgen};
use wasm_bindgen_futures::spawn_local;

use crate::{
    node::{Node, State},
    pattern,
    streams::{ECHO, MANUAL},
    watched::Watched,
};

/// Size of a single read or write, in bytes.
const CHUNK_BYTES: usize = 64 * 1024;

/// A node, and the streams that the test controls.
#[wasm_bindgen]
pub struct RustPeer {
    node: Node,
    streams: Rc<ManualStreams>,
    /// Number of echoes requested so far.
    echoes: Cell<usize>,
}

/// The streams that the test controls, by number.
#[derive(Default)]
struct ManualStreams {
    last_number: Cell<u32>,
    readers: RefCell<HashMap<u32, ReadHalf<Stream>>>,
    writers: RefCell<HashMap<u32, WriteHalf<Stream>>>,
    /// Streams that the other side has opened and the test has not accepted yet.
    incoming: Watched<VecDeque<u32>>,
}

impl ManualStreams {
    fn insert(&self, stream: Stream) -> u32 {
        self.last_number.set(self.last_number.get() + 1);
        let (reader, writer) = stream.split();
        self.readers.borrow_mut().insert(self.last_number.get(), reader);
        self.writers.borrow_mut().insert(self.last_number.get(), writer);
        self.last_number.get()
    }
}

#[wasm_bindgen]
impl RustPeer {
    /// Starts the node.
    pub fn start(relay: Option<String>) -> Result<RustPeer, JsError> {
        let relay = relay.map(|relay| relay.parse()).transpose()?;
        let (node, mut incoming) = Node::start(relay).map_err(|error| JsError::new(&error.to_string()))?;
        let streams = Rc::<ManualStreams>::default();
        let manual_streams = streams.clone();
        spawn_local(async move {
            while let Some(incoming) = incoming.next().await {
                if incoming.is_manual {
                    let number = manual_streams.insert(incoming.stream);
                    manual_streams.incoming.update(|incoming| incoming.push_back(number));
                } else {
                    // The requester may have disconnected.
                    spawn_local(async move { drop(echo(incoming.stream).await) });
                }
            }
        });
        Ok(Self {
            node,
            streams,
            echoes: Cell::default(),
        })
    }

    pub fn id(&self) -> String {
        self.node.id.to_string()
    }

    pub async fn address(&self) -> String {
        let address = self.node.state.wait_for(|state| state.address.clone());
        address.await.to_string()
    }

    pub async fn dial(&self, address: &str) -> Result<(), JsError> {
        let address: Multiaddr = address.parse()?;
        let Some(Protocol::P2p(peer)) = address.iter().last() else {
            return Err(JsError::new("the address contains no peer id"));
        };
        let dialled = self.node.dial(peer, address).await;
        dialled.map_err(|error| JsError::new(&error))
    }

    pub fn paths(&self, peer: &str) -> Result<Vec<String>, JsError> {
        let peer: PeerId = peer.parse()?;
        let paths = self.node.state.read(|state| {
            let connections = state.connections.iter().filter(|(remote, ..)| *remote == peer);
            connections
                .map(|(.., direct)| if *direct { "direct" } else { "circuit" })
                .map(String::from)
                .collect()
        });
        Ok(paths)
    }

    pub async fn connected(&self, peer: &str) -> Result<(), JsError> {
        self.wait_for_direct(peer, true).await
    }

    pub async fn disconnected(&self, peer: &str) -> Result<(), JsError> {
        self.wait_for_direct(peer, false).await
    }

    pub async fn disconnect(&self, peer: &str) -> Result<(), JsError> {
        let peer: PeerId = peer.parse()?;
        let direct = self.node.state.read(|state| state.direct_connections(peer));
        self.node
            .with_swarm(move |swarm| direct.into_iter().all(|connection| swarm.close_connection(connection)))
            .await
            .then_some(())
            .ok_or_else(|| JsError::new("there is no direct connection"))
    }

    pub async fn open(&self, peer: &str) -> Result<u32, JsError> {
        Ok(self.streams.insert(self.open_stream(peer.parse()?, MANUAL).await?))
    }

    pub async fn accept(&self) -> u32 {
        self.streams.incoming.wait_for(VecDeque::pop_front).await
    }

    pub async fn write(&self, stream: u32, bytes: usize) -> Result<(), JsError> {
        let mut writer = take(&self.streams.writers, stream)?;
        let written = write_pattern(&mut writer, bytes).await;
        self.streams.writers.borrow_mut().insert(stream, writer);
        Ok(written?)
    }

    pub async fn finish(&self, stream: u32) -> Result<(), JsError> {
        let mut writer = take(&self.streams.writers, stream)?;
        let finished = writer.close().await;
        self.streams.writers.borrow_mut().insert(stream, writer);
        Ok(finished?)
    }

    #[wasm_bindgen(js_name = readExact)]
    pub async fn read_exact(&self, stream: u32, bytes: usize) -> Result<(), JsError> {
        let mut reader = take(&self.streams.readers, stream)?;
        let mut buffer = vec![0; bytes];
        reader.read_exact(&mut buffer).await?;
        self.streams.readers.borrow_mut().insert(stream, reader);
        check_pattern(0, &buffer)
    }

    #[wasm_bindgen(js_name = readToEnd)]
    pub async fn read_to_end(&self, stream: u32) -> Result<usize, JsError> {
        let mut reader = take(&self.streams.readers, stream)?;
        let mut buffer = vec![0; CHUNK_BYTES];
        let mut total = 0;
        loop {
            let count = reader.read(&mut buffer).await?;
            if count == 0 {
                break;
            }
            check_pattern(total, &buffer[..count])?;
            total += count;
        }
        self.streams.readers.borrow_mut().insert(stream, reader);
        Ok(total)
    }

    pub fn reset(&self, stream: u32) -> Result<(), JsError> {
        // Dropping a stream that is not closed for writing resets it.
        self.drop_stream(stream)
    }

    #[wasm_bindgen(js_name = stopReading)]
    pub fn stop_reading(&self, stream: u32) -> Result<(), JsError> {
        // Dropping a stream that is closed for writing stops reading, without a reset.
        self.drop_stream(stream)
    }

    #[wasm_bindgen(js_name = countEchoes)]
    pub async fn count_echoes(&self, peer: &str, count: usize) -> Result<usize, JsError> {
        let peer: PeerId = peer.parse()?;
        let first = self.echoes.replace(self.echoes.get() + count);
        let checks = (first..first + count).map(|number| self.check_echo(peer, number));
        let results = try_join_all(checks).await?;
        Ok(results.into_iter().map(usize::from).sum())
    }
}

impl RustPeer {
    fn drop_stream(&self, stream: u32) -> Result<(), JsError> {
        take(&self.streams.readers, stream)?;
        take(&self.streams.writers, stream)?;
        Ok(())
    }

    async fn wait_for_direct(&self, peer: &str, connected: bool) -> Result<(), JsError> {
        let peer: PeerId = peer.parse()?;
        let condition = |state: &mut State| (state.direct_connections(peer).is_empty() != connected).then_some(());
        self.node.state.wait_for(condition).await;
        Ok(())
    }

    async fn open_stream(&self, peer: PeerId, protocol: StreamProtocol) -> Result<Stream, JsError> {
        let opened = self
            .node
            .with_swarm(move |swarm| swarm.behaviour_mut().streams.open(peer, protocol));
        let opened = opened.await.await;
        Ok(opened.map_err(|_| JsError::new("the connection is closed"))??)
    }

    /// Sends some bytes to an echo stream. Returns whether the response is the same.
    async fn check_echo(&self, peer: PeerId, number: usize) -> Result<bool, JsError> {
        let mut request = vec![0; 16 + number % 100];
        pattern::fill(number, &mut request);
        let mut stream = self.open_stream(peer, ECHO).await?;
        stream.write_all(&request).await?;
        stream.close().await?;
        let mut response = Vec::new();
        stream.read_to_end(&mut response).await?;
        Ok(response == request)
    }
}

fn take<T>(halves: &RefCell<HashMap<u32, T>>, stream: u32) -> Result<T, JsError> {
    let half = halves.borrow_mut().remove(&stream);
    half.ok_or_else(|| JsError::new("the stream is unknown or in use"))
}

fn check_pattern(start: usize, bytes: &[u8]) -> Result<(), JsError> {
    match pattern::find_mismatch(start, bytes) {
        None => Ok(()),
        Some(position) => Err(JsError::new(&format!(
            "byte {position} differs from the one that was sent"
        ))),
    }
}

async fn write_pattern(writer: &mut WriteHalf<Stream>, bytes: usize) -> io::Result<()> {
    let mut buffer = vec![0; CHUNK_BYTES];
    for start in (0..bytes).step_by(CHUNK_BYTES) {
        let chunk = &mut buffer[..CHUNK_BYTES.min(bytes - start)];
        pattern::fill(start, chunk);
        writer.write_all(chunk).await?;
    }
    Ok(())
}

async fn echo(mut stream: Stream) -> io::Result<()> {
    let mut bytes = Vec::new();
    stream.read_to_end(&mut bytes).await?;
    stream.write_all(&bytes).await?;
    stream.close().await
}
