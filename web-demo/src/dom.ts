// Helpers for the DOM. All elements are created here, and always from text, so text written by a
// peer can never become markup.

type Child = Node | string;
type Attributes = Record<string, string | boolean | undefined>;

/**
 * Creates an element: `element('p', { class: 'hint' }, 'text', other)`. The value `true` sets an
 * empty attribute; `false` and `undefined` set none.
 */
export function element<Tag extends keyof HTMLElementTagNameMap>(
  tag: Tag,
  attributes: Attributes = {},
  ...children: Child[]
): HTMLElementTagNameMap[Tag] {
  const node = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (value === undefined || value === false) continue;
    node.setAttribute(name, value === true ? '' : value);
  }
  node.append(...children);
  return node;
}

/**
 * Returns the element with this id. Throws if it is missing or has another type: the page and its
 * script ship together, so that is a bug.
 */
export function byId<Type extends HTMLElement>(id: string, type: new () => Type): Type {
  const found = document.getElementById(id);
  if (!(found instanceof type)) throw new Error(`index.html lacks a ${type.name} with the id '${id}'`);
  return found;
}

/**
 * Sets the text only if it differs. Otherwise screen readers would announce a live region again.
 */
export function setText(target: Node, text: string): void {
  if (target.textContent !== text) target.textContent = text;
}
