// A plug-in of TypeDoc that gives the main methods their examples from `api-examples.md`. That page
// is compiled and run like a guide, by `wasm/tests/docs.test.ts`.
import { readFileSync } from 'node:fs';
import { CommentTag, Converter } from 'typedoc';

const SECTION = /^## (\w+)\.(\w+)\n\n(.*?)\n\n(```.*?^```)/gms;

export function load({ converter, logger }) {
  const page = readFileSync(new URL('api-examples.md', import.meta.url), 'utf8');
  converter.on(Converter.EVENT_RESOLVE_END, ({ project }) => {
    for (const [, owner, name, guide, code] of page.matchAll(SECTION)) {
      const isMethod = (member) => member.name === name && member.parent?.name === owner && member.signatures;
      const comments = Object.values(project.reflections)
        .filter(isMethod)
        .flatMap(({ signatures: [first] }) => first.comment ?? []);
      if (comments.length === 0) logger.error(`api-examples.md names ${owner}.${name}, which is no documented method`);
      for (const { blockTags } of comments) {
        blockTags.push(new CommentTag('@example', [{ kind: 'code', text: code }]));
        blockTags.push(new CommentTag('@see', [{ kind: 'text', text: guide }]));
      }
    }
  });
}
