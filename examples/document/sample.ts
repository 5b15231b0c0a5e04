import { Doc, XmlElement, XmlText } from 'yjs';

function block(name: string, text: string) {
  const element = new XmlElement(name);
  element.push([new XmlText(text)]);
  return element;
}

const body = new Doc();
// Tiptap keeps its content in the fragment of this name.
body
  .getXmlFragment('default')
  .push([
    block('heading', 'A weekend in Porto'),
    block('paragraph', 'We take the early train on Saturday, and walk down to the river.'),
    block('paragraph', 'Sunday is still open. Add your ideas here.'),
  ]);

export const sample = { rows: { pages: [{ id: 'main', body }] } };
