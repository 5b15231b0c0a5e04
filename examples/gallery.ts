// Shows the example that the address names, twice, above its source.
const SOURCES = import.meta.glob<string>(['./*/*.{ts,tsx}', '!**/sample.ts'], {
  query: '?raw',
  import: 'default',
  eager: true,
});

const examples = Object.entries(SOURCES).map(([path, source]) => ({ name: path.split('/')[1], path, source }));
const shown = examples.find(({ name }) => location.search === `?${name}`) ?? examples[0];

const element = (id: string) => document.getElementById(id) as HTMLElement;
const create = (tag: string, properties: object) => Object.assign(document.createElement(tag), properties);

for (const { name } of examples) {
  element('names').append(create('a', { href: `?${name}`, text: name, ariaCurrent: name === shown?.name }));
}
for (const title of ['First tab', 'Second tab'])
  element('frames').append(create('iframe', { src: `${shown?.name}/`, title }));
element('file').textContent = `examples/${shown?.path.slice(2)}`;
element('source').textContent = shown?.source ?? '';
