// A plug-in of TypeDoc that names the modules as applications import them.
import { Converter } from 'typedoc';

export function load({ converter }) {
  converter.on(Converter.EVENT_RESOLVE_BEGIN, ({ project }) => {
    for (const module of project.children)
      module.name = `@gossipstore/core${module.name.replace(/^(index|adapters)/, '')}`;
  });
}
