// Shows the type of the identifier under the pointer. `../type-hovers.mjs` provides the contents.
import { computePosition, flip, shift } from '@floating-ui/dom';
import { onContentUpdated, useData } from 'vitepress';

/** A pointer that only passes an identifier, as on its way into the tooltip, changes nothing. */
const DELAY_MS = 150;

export function useTypeHover() {
  const { frontmatter } = useData();
  const tooltip = Object.assign(document.createElement('div'), { className: 'type-hover', role: 'tooltip' });
  const hide = () => tooltip.remove();

  async function show(identifier) {
    tooltip.innerHTML = frontmatter.value.hovers[identifier.dataset.hover];
    identifier.closest('.vp-doc').append(tooltip);
    const middleware = [flip({ crossAxis: false, flipAlignment: false }), shift({ padding: 8 })];
    const { x, y } = await computePosition(identifier, tooltip, { placement: 'bottom-start', middleware });
    tooltip.style.translate = `${Math.round(x)}px ${Math.round(y)}px`;
  }

  let timer;
  // A tap sends this event, too. A pressed button means that the reader is selecting text.
  addEventListener('mouseover', ({ target, buttons }) => {
    clearTimeout(timer);
    if (tooltip.contains(target)) return;
    const identifier = target.closest('[data-hover]');
    timer = setTimeout(() => (identifier?.isConnected && !buttons ? show(identifier) : hide()), DELAY_MS);
  });
  addEventListener('keydown', ({ key }) => key === 'Escape' && hide());
  onContentUpdated(hide);
}
