// The trip with which a new board begins.
export const TITLE = 'Lisbon, long weekend';
export const DAYS = ['Friday', 'Saturday', 'Sunday'];
/** The names of the visitors, in the order of their arrival. Each can change theirs. */
export const NAMES = ['Ada', 'Ben', 'Cleo', 'Dara', 'Emil', 'Fay', 'Gus', 'Hana'];
export const TAGS = ['Food', 'Outdoors', 'Sights'];
export const COVERS = ['tram', 'bridge', 'palace', 'tiles'];

export interface SampleCard {
  readonly id: string;
  readonly title: string;
  readonly cover?: string;
  readonly tags?: readonly string[];
  readonly likes?: number;
  readonly note?: string;
  readonly items?: Readonly<Record<string, boolean>>;
}

/** The cards of each day. */
export const CARDS: readonly (readonly SampleCard[])[] = [
  [
    { id: 'tram', title: 'Tram 28 up to Graça', cover: 'tram', tags: ['Sights'], likes: 5, note: 'before the queues' },
    {
      id: 'pack',
      title: 'Pack',
      items: { Passports: true, 'Sun cream': true, 'Shoes for cobblestones': false, 'Film for the camera': false },
    },
    { id: 'tiles', title: 'Tile museum', cover: 'tiles', tags: ['Sights'], note: 'if it rains' },
  ],
  [
    { id: 'tarts', title: 'Custard tarts in Belém', tags: ['Food'], likes: 12, note: 'two each, at least' },
    { id: 'dinner', title: 'Dinner in Alfama', tags: ['Food'], likes: 3, note: 'book a table' },
    { id: 'boat', title: 'Sunset boat under the bridge', cover: 'bridge', tags: ['Outdoors'], likes: 7, note: '19:30' },
  ],
  [
    { id: 'sintra', title: 'Day trip to Sintra', cover: 'palace', tags: ['Outdoors', 'Sights'], likes: 9 },
    { id: 'surf', title: 'Surf lesson at Caparica', tags: ['Outdoors'], note: 'boards included' },
    {
      id: 'home',
      title: 'Getting home',
      note: 'The last train from Sintra leaves at 18:40. Bags stay in the lockers at Rossio, then the red line to the airport.',
    },
    { id: 'sardines', title: 'Sardines to take home', tags: ['Food'], likes: 4, note: 'the pretty tins' },
  ],
];
