/** The measurements in the page of each contender. */
import { type City, type Contender, measureSteps, type StepName } from './steps.ts';

declare global {
  const longTasks: readonly PerformanceEntry[];
}

let openContender: (cacheBytes?: number) => Promise<Contender>;
let contender: Contender;

const readCities = async (): Promise<City[]> => (await fetch('/cities.json')).json();

export function start(open: typeof openContender): void {
  openContender = open;
}

/** Inserts the first `count` cities, which repeat under other ids. */
export async function insert(count: number): Promise<void> {
  const cities = await readCities();
  contender = await openContender();
  for (let copy = 0; copy * cities.length < count; copy += 1) {
    const part = cities.slice(0, count - copy * cities.length);
    await contender.insertAll(copy === 0 ? part : part.map((city) => ({ ...city, id: `${city.id}-${copy}` })));
  }
}

export async function edit(): Promise<void> {
  contender = await openContender();
  await contender.editAll(await readCities());
}

/** Returns the step `opening`, counted from the navigation. Resolves when the store is loaded. */
export async function open(cacheBytes?: number) {
  contender = await openContender(cacheBytes);
  const startedAt = performance.now();
  const [ms = 0, result] = (await measureSteps(contender, ['opening'])).opening ?? [];
  await contender.write();
  return { opening: [startedAt + ms, result] };
}

/** Returns the steps, and the longest task among them. */
export async function measure(names: readonly StepName[]) {
  const startedAt = performance.now();
  const measured = await measureSteps(contender, names);
  const durations = longTasks.filter(({ startTime }) => startTime >= startedAt).map(({ duration }) => duration);
  return { ...measured, longestTask: [Math.max(0, ...durations), ''] };
}
