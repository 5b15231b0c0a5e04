//! Framing: splits a stream into frames.
//!
//! A frame is its length as a varint of at most three bytes, followed by that many bytes. A length
//! above the protocol's limit is refused before memory is allocated.

use std::{
    collections::VecDeque,
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};

use futures::{AsyncRead, AsyncWrite};

/// The longest encoding of a frame's length, in bytes. Each byte carries 7 bits.
const LENGTH_BYTES_MAX: usize = 3;

/// Why no more frames can be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReadError {
    /// The other end announced a frame above the length limit.
    #[error("the announced frame has {bytes} bytes; at most {max} are allowed")]
    TooLong { bytes: u32, max: usize },
    /// The other end closed the stream.
    #[error("it was closed")]
    Closed,
    /// The stream broke.
    #[error("it broke: {0}")]
    Io(io::Error),
}

/// Writes frames in order. The caller has to limit the number of waiting frames.
#[derive(Debug)]
pub(crate) struct Writer<S> {
    stream: S,
    /// The waiting frames, each with its length in front.
    queue: VecDeque<Vec<u8>>,
    /// How many bytes of the first frame have been written.
    written: usize,
    /// The number of frames written to the stream and not reported yet.
    unreported: usize,
}

impl<S: AsyncWrite + Unpin> Writer<S> {
    pub(crate) fn new(stream: S) -> Self {
        Self {
            stream,
            queue: VecDeque::new(),
            written: 0,
            unreported: 0,
        }
    }

    pub(crate) fn stream(&mut self) -> &mut S {
        &mut self.stream
    }

    /// Adds a frame to the queue. [`Self::poll`] writes it.
    pub(crate) fn push(&mut self, frame: &[u8]) {
        // Length and frame share one buffer, because each write becomes a separate encrypted
        // packet. Copying the frame is cheaper.
        let length = u32::try_from(frame.len()).expect("frames are far shorter than 4 GiB");
        let mut bytes = Vec::with_capacity(LENGTH_BYTES_MAX + frame.len());
        let mut rest = length;
        while rest >= 0x80 {
            bytes.push(rest as u8 | 0x80);
            rest >>= 7;
        }
        bytes.push(rest as u8);
        bytes.extend_from_slice(frame);
        self.queue.push_back(bytes);
    }

    /// Writes and flushes the waiting frames. Resolves with the number of frames sent since the
    /// last result, once none is waiting.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        ready!(self.poll_write(cx))?;
        if self.unreported == 0 {
            return Poll::Pending;
        }
        ready!(Pin::new(&mut self.stream).poll_flush(cx))?;
        Poll::Ready(Ok(std::mem::take(&mut self.unreported)))
    }

    /// Writes the waiting frames, without a flush.
    pub(crate) fn poll_write(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while let Some(first) = self.queue.front() {
            let count = ready!(Pin::new(&mut self.stream).poll_write(cx, &first[self.written..]))?;
            if count == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.written += count;
            if self.written == first.len() {
                self.queue.pop_front();
                self.written = 0;
                self.unreported += 1;
            }
        }
        Poll::Ready(Ok(()))
    }
}

/// Reads frames.
#[derive(Debug)]
pub(crate) struct Reader<S> {
    stream: S,
    frame_bytes_max: usize,
    /// The part of the length that has been read, and the number of bytes that this took.
    length: u32,
    length_bytes: usize,
    frame: Option<Vec<u8>>,
    /// How many bytes of the frame have been read.
    filled: usize,
}

impl<S: AsyncRead + Unpin> Reader<S> {
    pub(crate) fn new(stream: S, frame_bytes_max: usize) -> Self {
        Self {
            stream,
            frame_bytes_max,
            length: 0,
            length_bytes: 0,
            frame: None,
            filled: 0,
        }
    }

    /// Resolves with the next frame, or with the reason why there is none. After an error the
    /// stream must not be used again.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Result<Vec<u8>, ReadError>> {
        loop {
            let mut byte = [0];
            let buffer = match &mut self.frame {
                Some(frame) if self.filled < frame.len() => &mut frame[self.filled..],
                Some(frame) => {
                    let frame = std::mem::take(frame);
                    (self.frame, self.filled) = (None, 0);
                    return Poll::Ready(Ok(frame));
                }
                None => &mut byte[..],
            };
            match ready!(Pin::new(&mut self.stream).poll_read(cx, buffer)) {
                Ok(0) => return Poll::Ready(Err(ReadError::Closed)),
                Ok(count) if self.frame.is_some() => self.filled += count,
                Ok(_) => self.push_length_byte(byte[0])?,
                Err(error) => return Poll::Ready(Err(ReadError::Io(error))),
            }
        }
    }

    fn push_length_byte(&mut self, byte: u8) -> Result<(), ReadError> {
        self.length |= u32::from(byte & 0x7f) << (7 * self.length_bytes);
        self.length_bytes += 1;
        let has_more = byte & 0x80 != 0;
        if self.length as usize > self.frame_bytes_max || has_more && self.length_bytes == LENGTH_BYTES_MAX {
            return Err(ReadError::TooLong {
                bytes: self.length,
                max: self.frame_bytes_max,
            });
        }
        if !has_more {
            self.frame = Some(vec![0; self.length as usize]);
            (self.length, self.length_bytes) = (0, 0);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt as _, executor::block_on, future::poll_fn, io::Cursor};

    use super::*;

    const FRAME_BYTES_MAX: usize = 65_541;

    fn read_all(bytes: Vec<u8>) -> (Vec<Vec<u8>>, ReadError) {
        // Reads return one byte at a time, so that reading stops at every possible position.
        let mut reader = Reader::new(Trickle(Cursor::new(bytes)), FRAME_BYTES_MAX);
        let mut frames = Vec::new();
        loop {
            match block_on(poll_fn(|cx| reader.poll(cx))) {
                Ok(frame) => frames.push(frame),
                Err(error) => return (frames, error),
            }
        }
    }

    struct Trickle(Cursor<Vec<u8>>);

    impl AsyncRead for Trickle {
        fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
            let count = buffer.len().min(1);
            Pin::new(&mut self.0).poll_read(cx, &mut buffer[..count])
        }
    }

    #[test]
    fn reads_the_frames_that_were_written() {
        let frames = [vec![], vec![1], vec![2; 300], vec![3; FRAME_BYTES_MAX]];
        let mut writer = Writer::new(Cursor::new(Vec::new()));
        frames.iter().for_each(|frame| writer.push(frame));
        assert_eq!(
            poll_fn(|cx| writer.poll(cx)).now_or_never().unwrap().unwrap(),
            frames.len()
        );
        assert!(
            poll_fn(|cx| writer.poll(cx)).now_or_never().is_none(),
            "sent frames are reported once"
        );

        let (read, end) = read_all(writer.stream.into_inner());
        assert_eq!(read, frames);
        assert!(matches!(end, ReadError::Closed));
    }

    #[test]
    fn refuses_a_frame_that_is_too_long_before_reading_it() {
        let one_more = FRAME_BYTES_MAX as u32 + 1;
        let varint = [
            one_more as u8 | 0x80,
            (one_more >> 7) as u8 | 0x80,
            (one_more >> 14) as u8,
        ];
        for length in [&varint[..], &[0x80, 0x80, 0x80]] {
            let (read, end) = read_all([&[1, 42], length].concat());
            assert_eq!(read, [[42]]);
            assert!(matches!(end, ReadError::TooLong { .. }), "{end}");
        }
    }

    #[test]
    fn returns_no_part_of_a_truncated_frame() {
        for cut in 1..6 {
            let (read, end) = read_all([0x84, 0x00, 1, 2, 3, 4][..cut].to_vec());
            assert!(read.is_empty() && matches!(end, ReadError::Closed), "cut at {cut}");
        }
    }
}
