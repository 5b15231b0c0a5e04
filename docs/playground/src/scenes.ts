// The scenes. A step has a button, its effect in a few words, its term, and the line of code.
import { type Layout, NAMES } from './layout.js';
import type { Action } from './script.js';
import type { World } from './world.js';

export interface Step {
  readonly title: string;
  /** Shown after the effect. */
  readonly term: string;
  readonly actions: readonly Action[];
  readonly outcome: string | ((world: World) => string);
  readonly code: string;
}

export interface Scene {
  readonly title: string;
  readonly intro: string;
  /** Happens before the visitor looks. Each list comes to rest before the next. */
  readonly setup?: readonly (readonly Action[])[];
  readonly steps: readonly Step[];
  readonly hasSlowClock?: boolean;
}

export function scenesOf(layout: Layout): Record<string, Scene> {
  const { far } = layout;
  const [Far, farStore] = [NAMES[far], NAMES[far].toLowerCase()];
  const cut = layout.middle.map((link): Action => ['cut', link]);
  const mendAll = Object.keys(layout.links).map((link): Action => ['mend', link]);
  const tour = [
    {
      title: 'Write a value',
      term: 'gossip',
      actions: [...mendAll, ['loss', 0], ['write', 'A', 'lunch', 'soup']],
      outcome:
        'Each write is a dot in its author’s colour. Ada told her neighbours, and they told theirs. No server took part. That is gossip.',
      code: "await ada.set('lunch', 'soup')",
    },
    {
      title: 'Cut the network',
      term: 'partition',
      actions: cut,
      outcome:
        'Now two groups cannot hear each other: a partition. Nobody stops working, because everybody has a whole copy.',
      code: 'network.partition([ada, ben])',
    },
    {
      title: 'Write on both sides',
      term: 'version vectors',
      actions: [
        ['write', 'A', 'lunch', 'pizza'],
        ['write', far, 'lunch', 'ramen'],
        ['like', 'B'],
        ['like', 'C'],
      ],
      outcome:
        'All writes succeeded. Each replica counts the dots that it has of each author: its version vector. Hollow dots are writes that it lacks.',
      code: `await ada.set('lunch', 'pizza')\nawait ${farStore}.set('lunch', 'ramen')`,
    },
    {
      title: 'Mend one link',
      term: 'anti-entropy',
      actions: [['mend', 'BC']],
      outcome: `Ben and Cleo compared vectors and sent only the missing dots: anti-entropy. The likes add up. Ada and ${Far} had not seen each other’s lunch, so both stay.`,
      code: "await ben.getSiblings('lunch')\n// values: ramen and pizza",
    },
    {
      title: 'Choose lunch',
      term: 'siblings',
      actions: [['write', 'B', 'lunch', 'ramen']],
      outcome:
        'Values like these are siblings. Ben had seen both, so his one write replaced both, everywhere. Now click any value or link.',
      code: "await ben.set('lunch', 'ramen',\n  { context })",
    },
  ] as const satisfies Step[];
  const part = (title: string, intro: string, from: number, until: number): Scene => ({
    title,
    intro,
    setup: tour.slice(0, from).map(({ actions }) => actions),
    steps: tour.slice(from, until),
  });
  const meet = (term: string, outcome: Step['outcome'], code: string): Step => ({
    title: 'Mend the network',
    term,
    actions: mendAll,
    outcome,
    code,
  });
  return {
    tour: part(
      'Break the network. Lose nothing.',
      'Five steps, one minute. Or click any value or link and try it yourself.',
      0,
      5,
    ),
    gossip: {
      ...part('Gossip', 'A write travels from neighbour to neighbour.', 0, 1),
      steps: [
        tour[0],
        {
          title: 'Lose all gossip',
          term: 'anti-entropy',
          actions: [
            ['loss', 100],
            ['write', 'A', 'room', '4B'],
          ],
          outcome:
            'The gossip was lost. Neighbours also compare short digests, so they noticed the gap and filled it, a little later.',
          code: 'network.configure({ loss: 1 })',
        },
      ],
    },
    vectors: part('Version vectors', 'The network is cut in two.', 2, 4),
    siblings: part('Siblings', `Ada and ${Far} have each chosen a lunch while the network was cut.`, 3, 5),
    delete: {
      title: 'A delete stays deleted',
      intro: 'Everybody has lunch = soup. The network is cut in two.',
      setup: [tour[0].actions, cut],
      steps: [
        {
          title: 'Delete on one side',
          term: 'dot',
          actions: [['write', 'A', 'lunch', '']],
          outcome: 'A delete takes a dot, too. The other side lacks it, and still has the soup.',
          code: "await ada.delete('lunch')",
        },
        meet(
          'no tombstone',
          'The soup does not come back. Ada’s vector covers its dot and she has no value for it, so she must have deleted it.',
          `await ${farStore}.get('lunch')\n// undefined`,
        ),
      ],
    },
    counter: {
      title: 'A counter',
      intro: 'The network is cut in two.',
      setup: [cut],
      steps: [
        {
          title: 'Like on both sides',
          term: 'subtotals',
          actions: [
            ['like', 'A'],
            ['like', 'A'],
            ['like', far],
          ],
          outcome: 'Each author writes only its own subtotal, and reads the sum.',
          code: "await ada.increment('likes')",
        },
        meet(
          'counter',
          'All three likes count. With “read, add one, write”, two would be lost.',
          "await ben.get('likes') // 3",
        ),
      ],
    },
    clock: {
      title: 'A wrong clock',
      intro: `${Far}’s clock is a day behind. The network is cut, and Ada has chosen pizza.`,
      hasSlowClock: true,
      setup: [cut, [['write', 'A', 'lunch', 'pizza']]],
      steps: [
        {
          title: 'Write later',
          term: 'timestamp',
          actions: [['write', far, 'lunch', 'ramen']],
          outcome: 'This write is the newer one, but its timestamp says yesterday.',
          code: `await ${farStore}.set('lunch', 'ramen')`,
        },
        meet(
          'winner',
          'The clocks put pizza first, so a plain read shows it. But dots decide what stays, and the ramen is still there.',
          "await ben.get('lunch') // 'pizza'",
        ),
      ],
    },
    large: {
      title: '10 changes among 10,000 keys',
      intro: 'Everybody has 10,000 more keys than are shown. The network is cut in two.',
      setup: [[['fill', 'A', 10_000]], cut],
      steps: [
        {
          title: 'Change ten keys',
          term: 'dots',
          actions: [['fill', 'A', 10]],
          outcome: 'The other side lacks ten dots.',
          code: 'await ada.setMany(tenEntries)',
        },
        {
          ...meet(
            'anti-entropy',
            (world) =>
              `Ben and Cleo found and sent the ten changes with ${world.bytes.get('BC')} bytes, counting both directions. The whole store has ${Math.round((world.stores.get('B')?.status.storage.usedBytes ?? 0) / 1_000)} KB.`,
            'ben.status.peers[0].bytesOut',
          ),
          title: 'Mend one link',
          actions: [['mend', 'BC']],
        },
      ],
    },
  };
}
