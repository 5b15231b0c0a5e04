const options = [
  { text: 'Pizza', votes: 3 },
  { text: 'Ramen', votes: 5 },
  { text: 'Falafel', votes: 2 },
];

export const sample = { rows: { options }, keys: { question: 'What shall we eat?' } };
