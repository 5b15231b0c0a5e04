// The replicas, their links and their places. Lengths are pixels at the full size of the stage.
export const NAMES = { A: 'Ada', B: 'Ben', C: 'Cleo', D: 'Dev', E: 'Eli' } as const;
export type Person = keyof typeof NAMES;

export type Point = readonly [x: number, y: number];

export interface Layout {
  readonly size: Point;
  readonly card: Point;
  readonly places: Partial<Record<Person, Point>>;
  /** The path of each link, named by the people at its beginning and its end. */
  readonly links: Readonly<Record<string, readonly Point[]>>;
  /** The links that cut the network in two. */
  readonly middle: readonly string[];
  /** The person on the far side of that cut. */
  readonly far: Person;
  /** The place of the sentence that explains the dots, if there is room for it. */
  readonly caption?: Point;
}

/** Not everybody is linked with everybody, so gossip has to travel. */
// biome-ignore format: a table
export const FIVE: Layout = {
  size: [1104, 520],
  card: [272, 176],
  places: { A: [28, 12], B: [28, 308], C: [484, 308], D: [808, 160], E: [484, 12] },
  links: {
    AB: [[164, 188], [164, 308]],
    BC: [[300, 396], [484, 396]],
    CD: [[756, 396], [944, 396], [944, 336]],
    DE: [[944, 160], [944, 100], [756, 100]],
    AE: [[300, 100], [484, 100]],
    CE: [[620, 308], [620, 188]],
  },
  middle: ['BC', 'AE'],
  far: 'D',
  caption: [484, 494],
};

// biome-ignore format: a table
export const THREE: Layout = {
  size: [328, 592],
  card: [304, 156],
  places: { A: [12, 2], B: [12, 218], C: [12, 434] },
  links: { AB: [[164, 158], [164, 218]], BC: [[164, 374], [164, 434]] },
  middle: ['BC'],
  far: 'C',
};

export const peopleOf = ({ places }: Layout) => Object.keys(places) as Person[];

export const endsOf = (link: string) => [...link] as [Person, Person];

/** Returns the point of a path after a share of its length. */
export function pointAt(path: readonly Point[], share: number): Point {
  const segments = path.slice(1).map((to, index) => {
    const from = path[index] as Point;
    return { from, to, length: Math.hypot(to[0] - from[0], to[1] - from[1]) };
  });
  let left = share * segments.reduce((sum, { length }) => sum + length, 0);
  for (const { from, to, length } of segments) {
    if (left <= length)
      return [from[0] + ((to[0] - from[0]) * left) / length, from[1] + ((to[1] - from[1]) * left) / length];
    left -= length;
  }
  return path.at(-1) as Point;
}
