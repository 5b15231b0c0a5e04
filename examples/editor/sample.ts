import { Doc } from 'yjs';

const body = new Doc();
body.getText().insert(0, 'Leek soup\n\n- 3 leeks\n- 2 potatoes\n- 1 litre of stock\n\nSimmer until soft, then blend.');

export const sample = { rows: { pages: [{ id: 'main', body }] } };
