const messages = [
  { from: 'Ada', text: 'Picnic on Saturday?' },
  { from: 'Cleo', text: 'Yes! I will bring a cake.' },
  { from: 'Ada', text: 'Who has a blanket?' },
];

export const sample = { rows: { messages } };
