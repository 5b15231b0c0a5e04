/** The measurements in the page of each contender. */
import { median } from '../../harness/statistics.mjs';

export const LIMIT = 50;

/** Countries with many cities. */
const COUNTRIES = ['US', 'IT', 'MX', 'FR', 'DE'];
const EDITS = 41;

/** Longer than a contender takes to store its changes and its first pages. */
const IDLE_MS = 2_500;

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
let open;
let store;
let shown;
let onShown = () => {};

/**
 * Takes a function that opens a contender. That has `insertAll(rows)`, `update(id, fields)`,
 * `find(country)`, `subscribe(country, listener)`, and perhaps `wasmBytes()`.
 */
export function start(openContender) {
  open = openContender;
}

/** Inserts all cities this many times. Returns the milliseconds until they are stored. */
export async function measureImport(copies) {
  const cities = await (await fetch('/cities.json')).json();
  store = await open();
  await sleep(100);
  const startedAt = performance.now();
  for (let copy = 0; copy < copies; copy += 1) {
    await store.insertAll(copy === 0 ? cities : cities.map((city) => ({ ...city, id: `${city.id}-${copy}` })));
  }
  return { duration: performance.now() - startedAt, longestTask: await longestTaskSince(startedAt) };
}

/** Returns the milliseconds from the call of `open`, which loads any engine, to the first rows. */
export async function measureOpening(round) {
  const startedAt = performance.now();
  store = await open();
  await untilShown(
    () => store.subscribe(COUNTRIES[round], show),
    (rows) => rows.length > 0,
  );
  const firstRows = performance.now() - startedAt;
  check(shown, COUNTRIES[round]);
  return { firstRows, longestTask: await longestTaskSince(startedAt) };
}

/** Moves the last row of the view to its top, several times. Returns the median milliseconds. */
export async function measureEdits() {
  const durations = [];
  for (let n = 0; n < EDITS; n += 1) {
    const [{ population }, { id }] = [shown[0], shown.at(-1)];
    const startedAt = performance.now();
    let stored;
    const edit = () => {
      stored = store.update(id, { population: population + 1 });
    };
    await untilShown(edit, ([first]) => first.id === id);
    durations.push(performance.now() - startedAt);
    await stored;
    await sleep(20);
  }
  await sleep(IDLE_MS);
  return median(durations);
}

/** Returns the median milliseconds of the query for the other countries. */
export async function measureQueries(round) {
  const durations = [];
  for (const country of COUNTRIES.toSpliced(round, 1)) {
    const startedAt = performance.now();
    const rows = await store.find(country);
    durations.push(performance.now() - startedAt);
    check(rows, country);
  }
  return { query: median(durations) };
}

export function wasmMegabytes() {
  return (store.wasmBytes?.() ?? 0) / 1e6;
}

function show(rows) {
  shown = rows;
  onShown();
}

function untilShown(action, isExpected) {
  return new Promise((resolve) => {
    onShown = () => isExpected(shown) && resolve();
    action();
  });
}

function check(rows, country) {
  const isRight = (row, i) => row.country === country && row.population <= (rows[i - 1] ?? row).population;
  if (rows.length !== LIMIT || !rows.every(isRight)) throw new Error(`the rows of ${country} are wrong`);
}

async function longestTaskSince(startedAt) {
  await sleep(IDLE_MS);
  const tasks = window.longTasks.filter(({ startTime, duration }) => startTime + duration >= startedAt);
  return Math.max(0, ...tasks.map(({ duration }) => duration));
}
