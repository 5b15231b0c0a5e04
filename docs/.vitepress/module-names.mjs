// A plug-in of TypeDoc that names the modules as applications import them, and leaves out members
// that exist only for tools.
import { Converter } from 'typedoc';

export function load({ converter }) {
  converter.on(Converter.EVENT_RESOLVE_BEGIN, ({ project }) => {
    for (const module of project.children)
      module.name = `@gossipstore/core${module.name.replace(/^(index|adapters)/, '')}`;
    for (const member of Object.values(project.reflections)) {
      if (member.name === '[toStringTag]') project.removeReflection(member);
    }
  });
  // `KeyValueStore` is not exported, so its methods are shown as those of `GossipStore`.
  converter.on(
    Converter.EVENT_RESOLVE_END,
    ({ project }) => {
      for (const member of Object.values(project.reflections)) {
        if (member.inheritedFrom?.name.startsWith('KeyValueStore')) member.inheritedFrom = undefined;
        if (member.name === 'GossipStore') member.typeHierarchy = undefined;
      }
    },
    -1,
  );
}
