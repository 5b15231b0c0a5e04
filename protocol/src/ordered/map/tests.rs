use alloc::collections::BTreeMap;

use super::*;

/// Compares both maps, from both ends and in some ranges.
fn check(map: &OrderedMap<u32, u32>, model: &BTreeMap<u32, u32>, from: u32) {
    assert_eq!(map.len(), model.len());
    assert!(map.iter().eq(model) && map.iter().rev().eq(model.iter().rev()));
    assert!(map.chunks.iter().all(|chunk| (1..=CHUNK_MAX).contains(&chunk.len())));
    let (low, high) = (from, from + 40);
    assert!(map.range(low..high).eq(model.range(low..high)));
    assert!(map.range(low..=high).rev().eq(model.range(low..=high).rev()));
    assert!(map.range(..high).eq(model.range(..high)) && map.range(low..).eq(model.range(low..)));
    let inner = (Bound::Excluded(low), Bound::Excluded(high));
    assert!(map.range(inner).eq(model.range(inner)));
    let (mut ends, mut expected) = (map.range(low..high), model.range(low..high));
    loop {
        assert_eq!(ends.clone().count(), expected.clone().count());
        let both = (ends.next(), ends.next_back());
        assert_eq!(both, (expected.next(), expected.next_back()));
        if both.1.is_none() {
            break;
        }
    }
}

#[test]
fn behaves_like_a_b_tree() {
    let (mut map, mut model) = (OrderedMap::new(), BTreeMap::new());
    let mut state = 7_u64;
    for step in 0..6_000_u32 {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        let key = (state >> 33) as u32 % 1_000;
        // Grows to most of the keys and shrinks to few, twice.
        let grows = (state >> 50) % 10 < if step % 3_000 < 1_500 { 8 } else { 2 };
        match (grows, state >> 60) {
            (true, 0) => assert_eq!(*map.entry(key).or_insert(step), *model.entry(key).or_insert(step)),
            (true, _) => assert_eq!(map.insert(key, step), model.insert(key, step)),
            (false, 0) => assert_eq!(map.pop_first(), model.pop_first()),
            (false, 1) => assert_eq!(map.pop_last(), model.pop_last()),
            (false, _) => assert_eq!(map.remove(&key), model.remove(&key)),
        }
        assert_eq!(map.get(&key), model.get(&key));
        if step % 50 == 0 {
            check(&map, &model, key);
        }
    }
    map.retain(|key, value| {
        *value += 1;
        key % 3 == 0
    });
    model.retain(|key, value| {
        *value += 1;
        key % 3 == 0
    });
    check(&map, &model, 0);
    assert!(map.into_iter().eq(model));
    let ascending: OrderedMap<u32, u32> = (0..1_000).map(|key| (key, key)).collect();
    assert_eq!(ascending.chunks.len(), 1_000_usize.div_ceil(CHUNK_MAX), "full chunks");
}

#[test]
fn takes_little_memory_whatever_the_order() {
    const COUNT: u32 = 10_000;
    let capacity = |map: &OrderedMap<u32, u32>| map.chunks.iter().map(Vec::capacity).sum::<usize>();
    // First some keys that make a full chunk, then others down to them.
    let keys = (0..CHUNK_MAX as u32).chain((CHUNK_MAX as u32..COUNT).rev());
    let mut map: OrderedMap<u32, u32> = keys.map(|key| (key, key)).collect();
    assert!(capacity(&map) < 4 * map.len(), "{} places", capacity(&map));
    (0..COUNT).filter(|key| key % 50 > 0).for_each(|key| {
        map.remove(&key);
    });
    assert!(
        capacity(&map) < 10 * map.len(),
        "{} places for {}",
        capacity(&map),
        map.len()
    );
}
