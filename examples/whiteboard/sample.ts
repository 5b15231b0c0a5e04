import { convertToExcalidrawElements } from '@excalidraw/excalidraw';

const shapes = convertToExcalidrawElements([
  { type: 'rectangle', x: 70, y: 220, width: 160, height: 110, backgroundColor: '#a5d8ff' },
  { type: 'rectangle', x: 130, y: 270, width: 40, height: 60, backgroundColor: '#b2f2bb' },
  {
    type: 'line',
    x: 50,
    y: 220,
    backgroundColor: '#ffc9c9',
    points: [
      [0, 0],
      [100, -80],
      [200, 0],
      [0, 0],
    ],
  },
  { type: 'ellipse', x: 240, y: 110, width: 60, height: 60, backgroundColor: '#ffec99' },
]).map(({ version, versionNonce, updated, ...fields }) => fields);

export const sample = { rows: { shapes } };
