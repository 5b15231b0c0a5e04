//! A stack that releases its memory as it is emptied.

use alloc::vec::Vec;
use core::mem;

/// The number of items in a chunk: 16 KiB of dots. Chunks are small because glibc's
/// allocator consolidates everything that was freed lately when it gets back 64 KiB at once. That
/// would take ten milliseconds at the end of a long step.
const CHUNK_ITEMS: usize = 1_024;

/// A stack of items in chunks. The first chunk is never released, so a short step allocates
/// nothing.
#[derive(Clone, Debug)]
pub(super) struct Stack<T> {
    top: Vec<T>,
    /// The chunks below the top one, all full.
    below: Vec<Vec<T>>,
}

impl<T> Default for Stack<T> {
    fn default() -> Self {
        Self {
            top: Vec::new(),
            below: Vec::new(),
        }
    }
}

impl<T> Stack<T> {
    pub(super) fn len(&self) -> usize {
        self.below.len() * CHUNK_ITEMS + self.top.len()
    }

    pub(super) fn get(&self, at: usize) -> Option<&T> {
        let chunk = self.below.get(at / CHUNK_ITEMS).unwrap_or(&self.top);
        (at < self.len()).then(|| &chunk[at % CHUNK_ITEMS])
    }

    pub(super) fn push(&mut self, item: T) {
        if self.top.len() == CHUNK_ITEMS {
            let next = Vec::with_capacity(CHUNK_ITEMS);
            self.below.push(mem::replace(&mut self.top, next));
        }
        self.top.push(item);
    }

    pub(super) fn pop(&mut self) -> Option<T> {
        if self.top.is_empty()
            && let Some(below) = self.below.pop()
        {
            self.top = below;
        }
        self.top.pop()
    }

    pub(super) fn clear(&mut self) {
        if let Some(first) = self.below.drain(..).next() {
            self.top = first;
        }
        self.top.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn behaves_like_a_list_and_keeps_one_chunk() {
        let (mut stack, mut model) = (Stack::default(), Vec::new());
        for round in 0..6_u32 {
            for item in 0..CHUNK_ITEMS as u32 * round {
                stack.push(item);
                model.push(item);
            }
            for _ in 0..CHUNK_ITEMS * round as usize / 2 {
                assert_eq!(stack.pop(), model.pop());
            }
            assert_eq!(stack.len(), model.len());
            let all: Vec<_> = (0..).map_while(|at| stack.get(at).copied()).collect();
            assert_eq!(all, model);
            if round % 2 == 0 {
                stack.clear();
                model.clear();
                assert!(stack.below.is_empty() && stack.pop().is_none());
                assert!(stack.top.capacity() <= CHUNK_ITEMS);
            }
        }
    }
}
